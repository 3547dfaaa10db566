/**
 * Deletes, renames and overwrites databases along with their files. The cluster changes before the files do, and a new
 * database exists before the old one is deleted. A crash between two steps therefore leaves a copy too many, never too few.
 */
import { chmodSync, existsSync, lstatSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { PAGE_SIZE, readPages } from '../../../../../../wasm/page-store.ts';
import { lockWrites } from '../../../../../client/connection-commits.ts';
import type { ImportFile } from '../../../../../client/import-contract.ts';
import { removeEntry, renameEntry } from '../../../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../../../runtime/servers/file-owner.ts';
import { QuorliteError } from '../../../../../util/error.ts';
import {
  markIfWal,
  mirroredMark,
  renamedMark,
} from '../../../../import-export/import/sqlite/file-marks.ts';
import { fileProtected } from '../../../declared-files.ts';
import { hasFailedLookup, type Lookups } from '../../../file-calls/failed-lookups.ts';
import { withMirrorLock } from '../../../mirror/lock.ts';
import { placeMarker, restamp } from '../../../mirror/placement.ts';
import { releaseMirror } from '../../../mirror/release.ts';
import { expectWritable, Sidecar } from '../../../mirror/sidecar.ts';
import { glance, hasData, inspect, isBareMarker, placeOf } from '../../../mirror/stamp.ts';
import { isWithin } from '../../../real-path.ts';
import { openLocalFile } from '../local-file.ts';
import { hasCode, withRetries } from '../retry.ts';
import { type ReplicaState, replicaStateOf } from './ancestry.ts';
import type { Access, ApplicationFiles } from './application-files.ts';
import { type Location, mirroredFileOf } from './locator.ts';
import { command } from './messages.ts';
import { expectMovable } from './unmoved.ts';
import { expectNoUnmirroredData } from './untouched.ts';

export class FileChanges {
  readonly #files: ApplicationFiles;
  readonly #access: Access;
  readonly #lookups: Lookups;
  /** The state of each database whose writers this change has excluded, by name. */
  readonly #lastStates = new Map<string, ReplicaState | null>();

  constructor(files: ApplicationFiles, access: Access, lookups: Lookups = new Map()) {
    this.#files = files;
    this.#access = access;
    this.#lookups = lookups;
  }

  /** Null unless a change of the file concerns a database. */
  async #locateMirrored(path: string): Promise<Location | null> {
    if (!this.#files.declared.declares(path)) return null;
    const { locator } = this.#access;
    const location = await locator.locate(path, glance);
    await locator.expectVisible(location);
    const { names } = this.#files;
    if (names.isOfOtherPrefix(location.info?.file) && names.pathOf(location.name) === path)
      return null;
    // The directory of an earlier release can have a second mirror of a database that lives on under the current root.
    const usual = this.#files.names.pathOf(location.name) ?? path;
    if (usual !== path && glance(usual).stamp?.database === location.id) return null;
    if (await locator.isMirrored(location)) return location;
    await expectNoUnmirroredData(this.#access.provisioner, location);
    return null;
  }

  #expectChangeable({ path, name, info }: Location): void {
    if (this.#files.declared.classOf(path) === 'protected') throw fileProtected(path);
    if (info?.protected) {
      throw new QuorliteError('FORBIDDEN', `EPERM: the database ${name} of ${path} is protected`, {
        hint: `if this is intended, first run: ${command('databases', 'unprotect', name)}`,
      });
    }
    if (!hasFailedLookup(this.#lookups, path)) return;
    throw new QuorliteError(
      'LOCK_HELD',
      `the last test or read of ${path} did not reach its database, which exists`,
      {
        hint: 'test for the file or open it again first',
      },
    );
  }

  /**
   * For an overwrite. A program that writes a file which is not there may only mean to create it, as its first-run code does
   * on a new machine. Nothing is downloaded, so that a restart is refused too.
   */
  async locateTarget(path: string): Promise<Location | null> {
    const location = await this.#locateMirrored(path);
    if (location === null) return null;
    this.#expectChangeable(location);
    if (location.found.kind !== 'missing' && !isBareMarker(location.found)) return location;
    throw new QuorliteError(
      'LOCK_HELD',
      `${path} is missing on this machine, but its database ${location.name} exists`,
      {
        hint: 'to replace the database, delete the file first',
      },
    );
  }

  /** Whether the file has data, but is not the mirror that was written at this path. */
  #isCopyOrForeign({ path, found, relation }: Location): boolean {
    if (!hasData(found)) return false;
    if (relation !== 'own') return true;
    return found.stamp!.place !== placeOf(path) && !this.#files.isInUse(path);
  }

  async #locateAll(paths: readonly string[], isDelete: boolean): Promise<Location[]> {
    const found: Location[] = [];
    for (const path of paths) {
      const location = await this.#locateMirrored(path);
      if (location === null || (isDelete && this.#isCopyOrForeign(location))) continue;
      // The database must stay if the file would.
      if (existsSync(dirname(path))) expectWritable(dirname(path));
      this.#expectChangeable(location);
      found.push(location);
    }
    return found;
  }

  async #expectUnused(locations: readonly Location[]): Promise<void> {
    const { inUse } = this.#files;
    await Promise.all(locations.map((one) => inUse.expectUnused(one, this.#access.locator)));
  }

  /** Returns the paths that it has removed. */
  async remove(paths: readonly string[]): Promise<string[]> {
    const locations = await this.#locateAll(paths, true);
    await this.#expectUnused(locations);
    for (const location of locations) {
      await this.#withoutWriters([location], () => this.#deleteWithUndo(location));
      await this.#removeFile(location);
    }
    return locations.map(({ path }) => path);
  }

  #deleteWithUndo(location: Location): Promise<void> {
    return this.#access.undoPoints.around(location, 'deleted', () => this.#delete(location));
  }

  async #delete({ path, name, id }: Location): Promise<void> {
    const { host, locator } = this.#access;
    await locator.markDeleted(id!, { name, last: this.#lastStates.get(name) ?? null });
    await host.client.databases.delete(name, locator.limits);
    await this.#files.forget(path);
    this.#files.vacated.add(path);
  }

  async #removeFile({ path, sidecar }: Location): Promise<void> {
    if (!existsSync(dirname(path))) return;
    await withMirrorLock(sidecar, this.#files.settings.timeoutMs, () => removeEntry(path));
    sidecar.remove();
  }

  /** No write may be acknowledged between the fork of a database and its deletion. */
  async #withoutWriters<T>(locations: readonly Location[], work: () => Promise<T>): Promise<T> {
    const { locator } = this.#access;
    const locks: { release(): void }[] = [];
    try {
      for (const { path, name } of locations) {
        // Its own open transaction excludes the others too, and could not end while this call blocks.
        if (this.#files.holdsLock(path)) continue;
        locks.push(
          await lockWrites(locator.database(name), { ...locator.limits, isExclusive: true }),
        );
      }
      for (const location of locations) {
        // A failure only makes the other machines keep their mirrors.
        const state = await this.#readState(location).catch(() => null);
        this.#lastStates.set(location.name, state);
      }
      return await work();
    } finally {
      for (const lock of locks) lock.release();
    }
  }

  async #readState({ name, path, relation }: Location): Promise<ReplicaState> {
    const { host, locator } = this.#access;
    const replica = await host.openReplica(name, relation === 'own' ? path : undefined);
    try {
      await withRetries(locator.limits.timeoutMs, (leftMs) => replica.whenFresh(null, leftMs));
      const machine = replica.machine();
      const pin = machine.pinPages();
      pin.release();
      return replicaStateOf(machine, pin);
    } finally {
      replica.release();
    }
  }

  /** Renames a file, or a directory with `files`. Returns false if it has left that to the caller. */
  async move(from: string, to: string, files: readonly string[] | null): Promise<boolean> {
    if (files === null && lstatSync(from, { throwIfNoEntry: false })?.isFile() === false) {
      if ((await this.#locateMirrored(to)) === null) return false;
      throw new QuorliteError('NOT_SUPPORTED', `only a regular file can replace ${to}`, {
        hint: 'delete that file first',
      });
    }
    const sources = await this.#locateAll(files ?? [from], false);
    const target = files === null ? await this.locateTarget(to) : null;
    const vacated = [...this.#files.vacated].filter((path) => isWithin(to, path));
    if (target !== null) {
      const { mode } = statSync(from, { throwIfNoEntry: false }) ?? statSync(to);
      await this.#moveOnto(sources[0] ?? from, target);
      // The mirror must stay writable.
      if (existsSync(to)) chmodSync(to, mode | 0o600);
      this.#files.records.changed(to, 'mode');
    } else if (sources.length > 0) await this.#rename(sources, from, to, files === null);
    else if (vacated.length > 0) renameEntry(from, to);
    else return false;
    if (target === null) for (const path of vacated) await this.#importRestored(path);
    return true;
  }

  /** The target keeps its id, and with that its tokens, webhooks and live queries. */
  async #moveOnto(source: Location | string, target: Location): Promise<void> {
    if (typeof source === 'string') {
      await this.#expectUnused([target]);
      await this.replaceByFile(target, source, false);
      return new Sidecar(source).removeWithFile();
    }
    // This fails for a foreign file, whose data would be lost.
    if (source.relation !== 'own' && hasData(source.found))
      await this.#files.read(source.path, false);
    await this.#expectUnused([source, target]);
    await this.#withoutWriters([source], async () => {
      await expectMovable(this.#access.locator, source, 'pages');
      await this.replaceByDatabase(target, source.name);
      await this.#delete(source);
    });
    // This removes an ordinary mirror, and keeps one that may have lost writes.
    const { found } = await this.#access.locator.locate(source.path);
    const isHandled = hasData(source.found) && found.kind === 'missing';
    if (!isHandled) await this.#removeFile(source);
  }

  /** Otherwise the restored data would exist only on this machine until the application opens it. */
  async #importRestored(path: string): Promise<void> {
    const local = await openLocalFile(path, this.#files.keys).catch(() => null);
    if (local === null) return;
    await local.close();
    const request = { path, create: true, isReadOnly: false, isOwnFile: true };
    const { mirror } = await this.#files.open(request);
    if (mirror !== null) this.#files.close(mirror);
  }

  async #rename(sources: Location[], from: string, to: string, isFile: boolean): Promise<void> {
    const { host, locator } = this.#access;
    const { declared, names, settings } = this.#files;
    const moves = sources.map((source) => {
      const path = join(to, relative(from, source.path));
      return {
        source,
        path,
        name: declared.declares(path) ? names.nameOf(path) : null,
        id: source.id!,
      };
    });
    for (const { source, path, name } of moves)
      if (name !== null && name !== source.name) this.#files.expectFindable(path);
    await this.#expectUnused(sources);
    const reports: (() => void)[] = [];
    await this.#withoutWriters(sources, async () => {
      for (const { source, name } of moves)
        if (name !== source.name)
          await expectMovable(locator, source, name === null ? 'pages' : 'fork');
      const forks: string[] = [];
      try {
        for (const move of moves) {
          const { source, name } = move;
          // It must be the database's own file that moves, and a local one must be complete.
          if (source.relation !== 'own' || name === null)
            await this.#files.read(source.path, false, name === null);
          // A fork has no timelines, so it would set an outdated file aside. That is all that a failure costs.
          else if (hasData(source.found))
            await this.#files.read(source.path, false).catch(() => {});
          if (name === null) reports.push(await this.#access.undoPoints.take(source, 'deleted'));
          else if (name !== source.name) {
            move.id = await this.#fork(source.name, name, move.path);
            forks.push(name);
            await renamedMark(locator.database(name), source.id!).set(1, locator.limits);
          }
        }
        for (const { path } of sources) await this.#files.forget(path);
        renameEntry(from, to);
      } catch (error) {
        for (const name of forks)
          await host.client.databases.delete(name, locator.limits).catch(() => {});
        throw error;
      }
      if (isFile) moveSidecar(from, to);
      for (const { source, path, name, id } of moves) {
        const sidecar = new Sidecar(path);
        if (name === null) await releaseMirror(path, settings.timeoutMs);
        else {
          const file = {
            path,
            name,
            cluster: source.cluster,
            database: id,
            isEncrypted: source.isEncrypted,
          };
          await withMirrorLock(sidecar, settings.timeoutMs, (lock) => restamp(sidecar, lock, file));
        }
        if (name === source.name) continue;
        if (name !== null) await this.#files.records.add(locator, await locator.locate(path));
        await this.#delete(source);
        if (name !== null)
          await renamedMark(locator.database(name), source.id!).delete(locator.limits);
      }
    });
    for (const report of reports) report();
  }

  async #fork(source: string, name: string, path: string): Promise<number> {
    const { host, locator } = this.#access;
    const conflict = (by: string): QuorliteError =>
      new QuorliteError('LOCK_HELD', `${path} already has the database ${by}`, {
        hint: `if that database has no mirror yet, run: ${command('file', 'fetch', path)}`,
      });
    for (const other of this.#files.names.namesOf(path))
      if (other !== name && (await locator.infoOf(other)) !== null) throw conflict(other);
    try {
      return (await host.client.databases.fork(source, name, locator.limits)).id;
    } catch (error) {
      throw hasCode(error, 'CONFLICT') ? conflict(name) : error;
    }
  }

  /** With `withJournals`, it reads the file as SQLite would at its own path. */
  async replaceByFile(target: Location, path: string, withJournals: boolean): Promise<void> {
    // A missing file must not count as an empty one.
    statSync(path);
    const local = await openLocalFile(path, this.#files.keys, withJournals);
    try {
      if (local !== null) await this.#replace(target, local.file, local.wal);
      else await this.#empty(target);
    } finally {
      await local?.close();
    }
  }

  async replaceByDatabase(target: Location, name: string): Promise<void> {
    const { host, locator } = this.#access;
    const replica = await host.openReplica(name);
    try {
      await withRetries(locator.limits.timeoutMs, (leftMs) => replica.whenFresh(null, leftMs));
      const pin = replica.machine().pinPages();
      const size = pin.pageCount * PAGE_SIZE;
      const read: ImportFile['read'] = async (offset, length) => {
        const bytes = new Uint8Array(Math.max(0, Math.min(length, size - offset)));
        readPages(offset, bytes, (page) => pin.page(page));
        return bytes;
      };
      const replacing =
        size > 0 ? this.#replace(target, { name, size, read }) : this.#empty(target);
      await replacing.finally(() => pin.release());
    } finally {
      replica.release();
    }
  }

  /** An empty file is a database that does not exist yet. */
  async #empty(target: Location): Promise<void> {
    await this.#withoutWriters([target], () => this.#deleteWithUndo(target));
    await this.#removeFile(target);
    writeFileSync(target.path, '');
    inheritOwner(target.path);
  }

  async #replace(target: Location, file: ImportFile, wal?: ImportFile): Promise<void> {
    const { locator, undoPoints } = this.#access;
    const { path, name, sidecar } = target;
    const database = locator.database(name);
    if (this.#files.holdsLock(path))
      throw new QuorliteError('LOCK_HELD', `a transaction of this program is writing to ${path}`);
    const { copyPages } = await import('../import-pages.ts');
    const options = { format: 'sqlite', wal, existing: 'replace', raiseLimits: true } as const;
    await undoPoints.around(target, 'overwritten', async () => {
      if (await copyPages(database, file, options)) return;
      throw new QuorliteError(
        'NOT_SUPPORTED',
        `a UTF-16 file, or a libSQL file or an export with vector indexes, cannot replace ${path}`,
        {
          hint: 'delete that file first',
        },
      );
    });
    await mirroredMark(database).set(1, locator.limits);
    await markIfWal(database, file, locator.limits);
    this.#files.records.written(mirroredFileOf(target));
    // The database has been replaced, whatever happens to its mirror.
    await this.#files.withMirror(target, async (mirror) => {
      try {
        await mirror.refresh(false).catch(async () => {
          await withMirrorLock(sidecar, locator.limits.timeoutMs, () =>
            placeMarker(sidecar, mirroredFileOf(target), inspect(path).kind === 'ordinary'),
          );
          await mirror.refresh(false);
        });
      } catch (error) {
        mirror.report(error);
      }
    });
  }
}

function moveSidecar(from: string, to: string): void {
  const [source, target] = [new Sidecar(from), new Sidecar(to)];
  target.remove();
  if (source.exists && !existsSync(target.directory))
    renameEntry(source.directory, target.directory);
}
