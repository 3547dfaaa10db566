/** One `quorlite file edit`: it holds the database's write lock, makes ordinary copies of the database, and commits the first. */
import { mkdtempSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import {
  commitConnection,
  type HeldLock,
  isAdmin,
  lockWrites,
} from '../../../../../client/connection-commits.ts';
import { createDirectories, inheritOwner } from '../../../../../runtime/servers/file-owner.ts';
import { QuorliteError } from '../../../../../util/error.ts';
import type { LogIndex } from '../../../../../wire/entry.ts';
import { isSameOrigin } from '../../../../../wire/position.ts';
import { hasOtherReaders } from '../../../foreign-locks.ts';
import { EDIT_DIRECTORY, endEdit, lockEdits } from '../../../mirror/edit-copies.ts';
import type { MirrorLock } from '../../../mirror/lock.ts';
import { expectSpace } from '../../../mirror/page-io.ts';
import { keepTimes } from '../../../mirror/placement.ts';
import { chunksOf } from '../../../mirror/release.ts';
import { inspect } from '../../../mirror/stamp.ts';
import { type LocalFile, openLocalFile } from '../local-file.ts';
import { hasCode, withRetries } from '../retry.ts';
import type { ApplicationFiles } from './application-files.ts';
import { type Base, EditedPages, fileOf } from './edited-pages.ts';
import { type Location, mirroredFileOf } from './locator.ts';
import { fileDeleted } from './messages.ts';

const FOLLOW_MS = 250;

export class Edit {
  readonly #files: ApplicationFiles;
  readonly #location: Location;
  #writeLock: HeldLock | null = null;
  #editLock: MirrorLock | null = null;
  #timer: NodeJS.Timeout | undefined;
  /** The copy that is edited, and the database's hash when it was made. */
  #copy: { readonly path: string; readonly hash: string } | undefined;

  constructor(files: ApplicationFiles, location: Location) {
    this.#files = files;
    this.#location = location;
  }

  /** The caller calls `close`, also if this throws. */
  async begin(): Promise<void> {
    const { path, sidecar } = this.#location;
    await this.#lockWrites();
    this.#timer = setInterval(() => this.#followHost().catch(() => {}), FOLLOW_MS);
    await this.#files.read(path, false);
    this.#editLock = await lockEdits(sidecar, this.#files.settings.timeoutMs);
    createDirectories(sidecar.pathOf(EDIT_DIRECTORY), 0o700);
  }

  /** Each copy has a new path, because the command of a killed edit may still be running. */
  addCopy(): Promise<string> {
    const { sidecar } = this.#location;
    const directory = mkdtempSync(join(sidecar.pathOf(EDIT_DIRECTORY), 'copy-'));
    inheritOwner(directory);
    const path = join(directory, basename(sidecar.file));
    return this.#withBase(async ({ pin }) => {
      expectSpace(directory, pin.pageCount);
      await writeFile(path, chunksOf(fileOf(path, pin)));
      inheritOwner(path);
      // Any write then changes the time, also on a file system with a coarse clock.
      keepTimes(path, new Date(), new Date(0));
      this.#copy ??= { path, hash: pin.hash };
      return path;
    });
  }

  async #lockWrites(): Promise<void> {
    const { locator } = await this.#files.access();
    const options = { ...locator.limits, isExclusive: true };
    this.#writeLock?.release();
    this.#writeLock = await lockWrites(locator.database(this.#location.name), options);
  }

  /** This process takes the data directory over if the application stops. */
  async #followHost(): Promise<void> {
    const { locator } = await this.#files.access();
    this.#writeLock?.moveTo(locator.database(this.#location.name));
  }

  async #withBase<T>(work: (base: Base) => Promise<T>): Promise<T> {
    const { path, name } = this.#location;
    const { host, locator } = await this.#files.access();
    const replica = await host.openReplica(name, path);
    try {
      await withRetries(locator.limits.timeoutMs, (leftMs) => replica.whenFresh(null, leftMs));
      if (!isSameOrigin(replica.origin(), mirroredFileOf(this.#location))) throw fileDeleted(path);
      const machine = replica.machine();
      const pin = machine.pinPages();
      const feedBytes = machine.modules?.feedBytes;
      const base = { pin, index: machine.applied.index, settings: machine.settings(), feedBytes };
      return await work(base).finally(() => pin.release());
    } finally {
      replica.release();
    }
  }

  /** Returns the index of the commit, or null if the file is unchanged. */
  async commit(): Promise<LogIndex | null> {
    const { path } = this.#location;
    const copy = this.#copy!.path;
    if (!isSameOrigin(inspect(path).stamp, mirroredFileOf(this.#location)))
      throw new QuorliteError('NOT_SUPPORTED', `${path} itself was deleted or replaced`, {
        hint: 'the command must use the copy in QUORLITE_EDIT_FILE or DATABASE_URL',
      });
    if (await hasOtherReaders(copy))
      throw new QuorliteError('NOT_SUPPORTED', `a program still has the copy of ${path} open`, {
        hint: 'make the command wait for its background processes, and run the edit again',
      });
    const local = await openLocalFile(copy, []);
    try {
      // Otherwise another process has removed the copy.
      this.#editLock!.expectHeld();
      if (local === null)
        throw new QuorliteError(
          'NOT_SUPPORTED',
          `the command has deleted or emptied its copy of ${path}`,
        );
      const index = await this.#withBase((base) => this.#commit(local, base));
      if (index !== null) this.#files.records.written(mirroredFileOf(this.#location));
      return index;
    } finally {
      await local?.close();
    }
  }

  async #commit(local: LocalFile, base: Base): Promise<LogIndex | null> {
    const { locator, undoPoints } = await this.#files.access();
    const database = locator.database(this.#location.name);
    if (base.pin.hash !== this.#copy!.hash)
      throw new QuorliteError('LOCK_LOST', 'the write lock was lost, and the database has changed');
    const edited = await EditedPages.compare(local, base);
    if (!edited.isChanged) return null;
    const options = { ...locator.limits, keepsLock: true };
    const send = async (part: Uint8Array): Promise<LogIndex> =>
      (await commitConnection(database, part, this.#writeLock, options)).index;
    const commit = (): Promise<LogIndex> =>
      edited.commit(send).catch(async (error) => {
        if (!hasCode(error, 'LOCK_LOST') || error.outcome !== 'not-applied') throw error;
        // The cluster still refuses the commit if there was another write.
        await this.#lockWrites();
        return edited.commit(send);
      });
    const canUndo = base.pin.pageCount > 0 && (await isAdmin(database, options.timeoutMs));
    return canUndo ? undoPoints.around(this.#location, 'edited', commit) : commit();
  }

  close(): void {
    clearInterval(this.#timer);
    this.#writeLock?.release();
    if (this.#editLock !== null) endEdit(this.#location.sidecar, this.#editLock);
  }
}
