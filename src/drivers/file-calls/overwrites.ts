/**
 * Overwrites a database file. The application writes to a temporary file instead, whose content then replaces the database
 * in one commit. Until that, and after a crash, the database is unchanged.
 */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { removeEntry, renameEntry } from '../../runtime/servers/directory-entries.ts';
import { Sidecar } from '../mirror/sidecar.ts';
import { runBlocking, type Task } from '../task.ts';
import type { Suspect } from './lookups.ts';
import { ownFiles } from './own-files.ts';
import { withoutHooks } from './state.ts';

export class Overwrite {
  /** Those whose descriptor is open, by the path of the database file. */
  static readonly #open = new Map<string, Overwrite>();
  static #finishesAtExit = false;
  readonly temporary: string;
  readonly #target: Suspect;
  #isFinished = false;

  /** Null if the file is an ordinary one. */
  static *begin(target: Suspect | null): Task<Overwrite | null> {
    if (target === null) return null;
    const { path, files } = target;
    yield* Overwrite.finishOpen(path);
    ownFiles.add(path);
    const isMirrored =
      existsSync(dirname(path)) && (yield* files.request({ op: 'isMirrored', path }));
    return isMirrored ? new Overwrite(target) : null;
  }

  /** A stream reports `finish` before it closes its descriptor, and some programs never close theirs. */
  static *finishOpen(path: string): Task<void> {
    yield* Overwrite.#open.get(path)?.finish() ?? [];
  }

  /** Where the bytes of a file are while it is being overwritten. */
  static temporaryOf(path: string): string | undefined {
    return Overwrite.#open.get(path)?.temporary;
  }

  private constructor(target: Suspect) {
    const sidecar = new Sidecar(target.path);
    sidecar.create();
    this.temporary = sidecar.pathOf(`overwrite-${randomUUID()}`);
    this.#target = target;
  }

  /** Runs `write` on the temporary file, and finishes. */
  *complete<T>(write: Task<T>): Task<T> {
    try {
      const result = yield* write;
      yield* this.finish();
      return result;
    } finally {
      this.abandon();
    }
  }

  keepOpen(): void {
    Overwrite.#open.set(this.#target.path, this);
    if (Overwrite.#finishesAtExit) return;
    Overwrite.#finishesAtExit = true;
    process.prependListener('exit', () => {
      for (const one of Overwrite.#open.values()) withoutHooks(() => runBlocking(one.finish()));
    });
  }

  *finish(): Task<void> {
    const { path, files } = this.#target;
    if (this.#isFinished) return;
    this.#isFinished = true;
    Overwrite.#open.delete(path);
    try {
      const request = { op: 'move', from: this.temporary, to: path, files: null } as const;
      // The database may have been deleted meanwhile.
      if (!(yield* files.request(request))) renameEntry(this.temporary, path);
    } finally {
      this.abandon();
    }
  }

  abandon(): void {
    removeEntry(this.temporary);
    const sidecar = new Sidecar(this.#target.path);
    if (existsSync(sidecar.directory)) sidecar.removeIfUnused();
  }
}
