/** The operator's commands on a file (`quorlite file`). They also give a database its first mirror. */

import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { removeEntry } from '../../../../../runtime/servers/directory-entries.ts';
import { createDirectories } from '../../../../../runtime/servers/file-owner.ts';
import { badRequest, QuorliteError } from '../../../../../util/error.ts';
import { databaseProtected, noSuchDatabase } from '../../../../../wire/databases.ts';
import { mirroredMark } from '../../../../import-export/import/sqlite/file-marks.ts';
import { Journal } from '../../../mirror/journal.ts';
import { type MirrorLock, withMirrorLock } from '../../../mirror/lock.ts';
import { createMarker, placeMarker, restamp, restoreTime } from '../../../mirror/placement.ts';
import { plainCopiesOf } from '../../../mirror/plain-copies.ts';
import type { Sidecar } from '../../../mirror/sidecar.ts';
import { hasData, inspect } from '../../../mirror/stamp.ts';
import type { CommandRequest, FileStatus, PathResults } from '../../protocol.ts';
import { notice } from '../log.ts';
import { expectNoWalUser } from '../wal-users.ts';
import type { Access, ApplicationFiles } from './application-files.ts';
import { FileChanges } from './changes.ts';
import { expectListable, expectOpenable } from './checks.ts';
import { Edit } from './edit.ts';
import { type Location, mirroredFileOf } from './locator.ts';
import { command, disagreement } from './messages.ts';
import type { Mirror } from './mirror.ts';
import { type Attributes, attributesOf } from './records.ts';

/** The running edits of this thread, by path. */
const edits = new Map<string, Edit>();

export class FileCommands {
  readonly #files: ApplicationFiles;
  readonly #access: Access;

  constructor(files: ApplicationFiles, access: Access) {
    this.#files = files;
    this.#access = access;
  }

  async run(request: CommandRequest): Promise<unknown> {
    switch (request.op) {
      case 'reach':
        return this.#reach();
      case 'importNew':
        return this.#importNew(request.path);
      case 'check':
        return expectOpenable(this.#files, await this.#locate(request.path));
      case 'expectListable':
        return expectListable(this.#files, request.path);
      case 'copyForEdit':
        return editOf(request.path).addCopy();
      case 'beginEdit':
        return this.#beginEdit(request.path);
      case 'endEdit':
        return this.#endEdit(request.path, request.commits);
      case 'undo':
        await this.undo(request.path, request.to);
        break;
      case 'fetch':
      case 'import':
        await this[request.op](request.path);
    }
    return this.status(request.path);
  }

  /** Waits for the cluster. */
  async #reach(): Promise<void> {
    const { host, locator } = this.#access;
    await locator.read((options) => host.client.databases.list({ ...options, limit: 1 }));
  }

  async status(path: string): Promise<FileStatus> {
    const { locator, undoPoints } = this.#access;
    const location = await this.#locate(path);
    const { name, id, record, sidecar } = location;
    const kept = record?.kept && sidecar.pathOf(record.kept[0]);
    return {
      path,
      database: name,
      exists: id !== null,
      file: kindOf(location, await locator.isMirrored(location)),
      kept: kept && existsSync(kept) ? kept : null,
      plainCopies: location.isEncrypted ? plainCopiesOf(path) : null,
      undoPoints: await undoPoints.of(name, ...this.#files.names.namesOf(path)),
    };
  }

  /** Replaces the file with the database's mirror. The file is kept in the sidecar. */
  async fetch(path: string, imported?: Attributes): Promise<void> {
    const location = await this.#locate(path);
    const { sidecar, name } = location;
    if (location.id === null) throw noSuchDatabase(name);
    await this.#optIn(location);
    createDirectories(dirname(path));
    await this.#files.withMirror(location, async (mirror) => {
      try {
        if (location.relation === 'own') return await this.#update(location, mirror);
      } catch (error) {
        if (!(error instanceof QuorliteError) || error.code !== 'CONFIG_INVALID') throw error;
      }
      const known = location.info?.file ?? imported;
      const keeps = hasData(inspect(path));
      await this.#withLock(sidecar, () => placeMarker(sidecar, mirroredFileOf(location), keeps));
      await mirror.refresh(false);
      if (known) await restoreTime(sidecar, known.modifiedAt, this.#files.settings.timeoutMs);
    });
    await this.#files.records.add(this.#access.locator, location);
  }

  /** An older copy can have the database's content. It gets the current index, because a running application rejects the old one. */
  async #update({ path, sidecar }: Location, mirror: Mirror): Promise<void> {
    const { index } = await mirror.catchUp();
    await this.#files.read(path, false);
    await this.#withLock(sidecar, async (lock) => {
      const { stamp } = inspect(path);
      if (stamp !== undefined && stamp.index < index)
        await restamp(sidecar, lock, mirror.file, index);
    });
  }

  /** Replaces the database with the file, or creates it. */
  async import(path: string): Promise<void> {
    const { provisioner } = this.#access;
    const location = await this.#locateReplicated(path);
    const { name, found, sidecar } = location;
    if (!hasData(found)) throw badRequest(`${path} has no data`, 'nothing was changed');
    if (location.id === null) this.#files.expectFindable(path);
    if (found.kind === 'mirror')
      await this.#withLock(sidecar, (lock) => new Journal(sidecar, lock).recover());
    if (location.id === null) await provisioner.provide({ name, path, create: true }, true);
    else {
      await this.#expectSupported(location);
      expectUnprotected(location);
      await expectNoWalUser(path);
      await new FileChanges(this.#files, this.#access).replaceByFile(location, path, true);
    }
    await this.fetch(path, attributesOf(path));
  }

  /** Imports the file as the application's first open would, which never replaces a database. */
  async #importNew(path: string): Promise<PathResults['importNew']> {
    const { name, info, relation } = await this.#locateReplicated(path);
    const imported = relation !== 'own' && !info?.bytes;
    // Even a file with the database's stamp may be a restored backup, or the marker of an interrupted import.
    await this.#openOnce(path);
    return { path, database: name, imported };
  }

  async #openOnce(path: string): Promise<void> {
    const request = { path, create: true, isReadOnly: false, isOwnFile: false };
    const { name, mirror } = await this.#files.open(request);
    if (mirror === null) throw disagreement(path, name, 'is not a mirror');
    try {
      // An open only reports a file that cannot be written.
      await this.#files.read(path, false);
    } finally {
      this.#files.close(mirror);
    }
  }

  /** Restores the undo point `to`, or else the newest. */
  async undo(path: string, to: number | undefined): Promise<void> {
    const { host, locator, undoPoints } = this.#access;
    const location = await this.#locate(path);
    const { name } = location;
    const points = await undoPoints.of(name, ...this.#files.names.namesOf(path));
    const point = to === undefined ? points[0] : points.find(({ id }) => id === to);
    if (point === undefined) {
      const hint =
        points.length === 0
          ? 'for an earlier state, run: quorlite databases fork --at TIME'
          : `choose one with --to; to list them, run: ${command('file', 'status', path)}`;
      const message = `the database ${name} has no undo point ${to ?? 'to restore'}`;
      throw new QuorliteError('NOT_FOUND', message, { hint });
    }
    expectUnprotected(location);
    if (location.id === null)
      await host.client.databases.fork(point.database, name, locator.limits);
    else
      await new FileChanges(this.#files, this.#access).replaceByDatabase(location, point.database);
    // An empty undo point leaves an empty file without a database.
    if ((await locator.locate(path)).id !== null) await this.fetch(path);
  }

  async #beginEdit(path: string): Promise<void> {
    const { locator, provisioner } = this.#access;
    const location = await this.#locateReplicated(path);
    const { name, found } = location;
    createDirectories(dirname(path));
    // A new database gets its record only after the commit, so that it is absent again after a failure.
    const isNew = found.kind === 'missing' && isUnused(location);
    if (isNew) await provisioner.provide({ name, path, create: true }, false);
    else await this.#openOnce(path);
    const current = await locator.locate(path);
    await this.#expectSupported(current);
    if (isNew) createMarker(mirroredFileOf(current));
    const edit = new Edit(this.#files, current);
    edits.set(path, edit);
    try {
      await edit.begin();
    } catch (error) {
      await this.#endEdit(path, false);
      throw error;
    }
  }

  async #endEdit(path: string, commits: boolean): Promise<PathResults['endEdit']> {
    const edit = editOf(path);
    edits.delete(path);
    try {
      return commits ? await edit.commit() : null;
    } finally {
      // The outcome of the commit must not be hidden.
      await this.#closeEdit(path, edit, commits).catch(({ message }) =>
        notice(`${path} cannot be updated: ${message}. Run: ${command('file', 'fetch', path)}`),
      );
    }
  }

  async #closeEdit(path: string, edit: Edit, hasSucceeded: boolean): Promise<void> {
    const { locator } = this.#access;
    edit.close();
    const location = await locator.locate(path);
    if (location.id === null) return;
    if (hasSucceeded || !isUnused(location)) return this.#openOnce(path);
    await mirroredMark(locator.database(location.name)).delete(locator.limits);
    await this.#files.forget(path);
    removeEntry(path);
    location.sidecar.removeRecord();
    location.sidecar.removeIfUnused();
  }

  #withLock<T>(sidecar: Sidecar, work: (lock: MirrorLock) => T | Promise<T>): Promise<T> {
    return withMirrorLock(sidecar, this.#files.settings.timeoutMs, work);
  }

  #locateReplicated(path: string): Promise<Location> {
    const { declared } = this.#files;
    if (declared.classOf(path) === 'undeclared')
      throw badRequest(
        `QUORLITE_REPLICATED_FILES does not match ${path}`,
        `nothing was changed; add the entry '${declared.entryFor(path)}' to it`,
      );
    return this.#locate(path);
  }

  #locate(path: string): Promise<Location> {
    if (this.#files.declared.classOf(path) === 'local')
      throw badRequest(`${path} has no database, because QUORLITE_LOCAL_FILES names it`);
    return this.#access.locator.locate(path);
  }

  async #optIn(location: Location): Promise<void> {
    const { locator } = this.#access;
    if (await locator.isMirrored(location)) return;
    await this.#expectSupported(location);
    await mirroredMark(locator.database(location.name)).set(1, locator.limits);
  }

  async #expectSupported({ name }: Location): Promise<void> {
    const { locator, provisioner } = this.#access;
    if (await provisioner.canCommitPages(locator.database(name))) return;
    throw new QuorliteError('NOT_SUPPORTED', 'this command needs a token with the pages right', {
      hint: 'nothing was changed',
    });
  }
}

function editOf(path: string): Edit {
  const edit = edits.get(path);
  if (edit === undefined) throw new QuorliteError('LOCK_LOST', 'the worker thread has stopped');
  return edit;
}

/** The cluster would refuse too, but only after an undo point was taken. */
function expectUnprotected({ name, info }: Location): void {
  if (info?.protected && info.bytes > 0) throw databaseProtected(name);
}

/** Whether its database is missing, or has neither data nor a record. */
function isUnused({ info }: Location): boolean {
  return info === null || (info.file === undefined && info.bytes === 0);
}

function kindOf({ found, relation, id }: Location, isMirrored: boolean): FileStatus['file'] {
  if (relation === 'own' && found.kind !== 'marker') return 'mirror';
  if (relation === 'own') return hasData(found) ? 'encrypted' : 'marker';
  if (relation === 'other' && id !== null && !isMirrored) return 'untouched';
  if (found.kind === 'missing' || found.kind === 'empty') return 'missing';
  return found.kind === 'ordinary' ? 'ordinary' : 'foreign';
}
