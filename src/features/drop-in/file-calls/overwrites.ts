/**
 * Overwrites a database file. The application writes to a temporary file instead, whose content then replaces the database
 * in one commit. Until that, and after a crash, the database is unchanged.
 */
import { copyFileSync, existsSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { removeEntry, renameEntry } from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { QuorliteError } from '../../../util/error.ts';
import { JOURNAL_SUFFIX } from '../mirror/file-names.ts';
import { copyPermissions, Sidecar, stateOf } from '../mirror/sidecar.ts';
import { isWholeDatabase } from '../mirror/stamp.ts';
import { runBlocking, type Task } from '../task.ts';
import type { ThreadFiles } from '../thread/files.ts';
import { isJournalOfMirror, suspectIn, targetPath } from './lookups.ts';
import { ownFiles } from './own-files.ts';
import { withoutHooks } from './state.ts';

/** Its commits would never reach the cluster. */
export function expectEmptyJournal(source: string, journal: string): void {
  if (!statSync(source, { throwIfNoEntry: false })?.size) return;
  throw new QuorliteError('NOT_SUPPORTED', `${journal} cannot be added to a mirror`, {
    hint: 'open the backup with SQLite once, which moves the journal into it, and restore that file alone',
  });
}

export class Overwrite {
  /** Those whose descriptor is open, by the path that they replace. */
  static readonly #open = new Map<string, Overwrite>();
  static #finishesAtExit = false;
  readonly temporary: string;
  readonly #path: string;
  readonly #sidecar: Sidecar;
  /** Null for a journal. */
  readonly #files: ThreadFiles | null;
  #isFinished = false;
  /** The `stateOf` the temporary file that an `fsync` has applied. */
  #applied: string | null = null;

  /** Null if the file is an ordinary one. */
  static *begin(given: unknown): Task<Overwrite | null> {
    const target = suspectIn(given);
    if (target === null) {
      const path = targetPath(given);
      return isJournalOfMirror(path) ? new Overwrite(path, null) : null;
    }
    const { path, files } = target;
    yield* Overwrite.finishOpen(path);
    ownFiles.add(path);
    const isMirrored =
      existsSync(dirname(path)) && (yield* files.request({ op: 'isMirrored', path }));
    return isMirrored ? new Overwrite(path, files) : null;
  }

  /** A stream reports `finish` before it closes its descriptor, and some programs never close theirs. */
  static *finishOpen(path: string): Task<void> {
    yield* Overwrite.#open.get(`${path}-wal`)?.finish() ?? [];
    yield* Overwrite.#open.get(path)?.finish() ?? [];
  }

  /** Where the bytes of a file are while it is being overwritten. */
  static temporaryOf(path: string): string | undefined {
    return Overwrite.#open.get(path)?.temporary;
  }

  private constructor(path: string, files: ThreadFiles | null) {
    this.#sidecar = new Sidecar(files === null ? path.replace(JOURNAL_SUFFIX, '') : path);
    this.#sidecar.create();
    this.temporary = this.#sidecar.newOverwrite();
    // The file gets the permissions of the temporary one, which only a copy changes.
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats !== undefined) {
      writeFileSync(this.temporary, '');
      copyPermissions(stats, this.temporary);
    }
    this.#path = path;
    this.#files = files;
  }

  /** Runs `write` on the temporary file, and finishes. */
  *complete<T>(write: Task<T>): Task<T> {
    try {
      const result = yield* write;
      yield* this.finish();
      return result;
    } finally {
      this.#removeTemporary();
    }
  }

  keepOpen(): void {
    Overwrite.#open.set(this.#path, this);
    if (Overwrite.#finishesAtExit) return;
    Overwrite.#finishesAtExit = true;
    process.prependListener('exit', () => {
      for (const one of Overwrite.#open.values()) withoutHooks(() => runBlocking(one.finish()));
    });
  }

  /** A database that was synced must survive a crash. Part of one is of no use after that. */
  *applySynced(): Task<void> {
    const state = stateOf(this.temporary);
    if (this.#files === null || state === this.#applied || !isWholeDatabase(this.temporary)) return;
    const from = this.#sidecar.newOverwrite();
    try {
      copyFileSync(this.temporary, from);
      inheritOwner(from, this.temporary);
      const request = { op: 'move', from, to: this.#path, files: null } as const;
      if (yield* this.#files.request(request)) this.#applied = state;
    } finally {
      removeEntry(from);
    }
  }

  *finish(): Task<void> {
    if (this.#isFinished) return;
    this.#isFinished = true;
    Overwrite.#open.delete(this.#path);
    const request = { op: 'move', from: this.temporary, to: this.#path, files: null } as const;
    try {
      if (this.#applied === stateOf(this.temporary)) return;
      if (this.#files === null) expectEmptyJournal(this.temporary, this.#path);
      // It does nothing if the database was deleted meanwhile.
      else if (yield* this.#files.request(request)) return;
      renameEntry(this.temporary, this.#path);
    } finally {
      this.#removeTemporary();
    }
  }

  #removeTemporary(): void {
    removeEntry(this.temporary);
    this.#sidecar.removeIfUnused();
  }
}
