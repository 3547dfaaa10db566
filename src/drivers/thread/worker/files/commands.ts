/** The operator's commands on a file (`quorlite file`). They also opt a database of release 0.4 in. */

import { existsSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { mirroredMark } from '../../../../import/sqlite/file-marks.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import { noSuchDatabase } from '../../../../wire/databases.ts';
import * as Since from '../../../../wire/since.ts';
import { Journal } from '../../../mirror/journal.ts';
import { withMirrorLock } from '../../../mirror/lock.ts';
import { placeMarker, restamp, restoreTime } from '../../../mirror/placement.ts';
import { plainCopiesOf } from '../../../mirror/plain-copies.ts';
import { hasData, inspect } from '../../../mirror/stamp.ts';
import type { FileStatus } from '../../protocol.ts';
import type { Access, ApplicationFiles } from './application-files.ts';
import { FileChanges } from './changes.ts';
import { type Location, mirroredFileOf } from './locator.ts';
import type { Mirror } from './mirror.ts';
import { type Attributes, attributesOf } from './records.ts';

export class FileCommands {
  readonly #files: ApplicationFiles;
  readonly #access: Access;

  constructor(files: ApplicationFiles, access: Access) {
    this.#files = files;
    this.#access = access;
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
      undoPoints: await undoPoints.of(name),
    };
  }

  /** Replaces the file with the database's mirror. The file is kept in the sidecar. */
  async fetch(path: string, imported?: Attributes): Promise<void> {
    const location = await this.#locate(path);
    const { sidecar, name } = location;
    if (location.id === null) throw noSuchDatabase(name);
    await this.#optIn(location);
    mkdirSync(dirname(path), { recursive: true });
    await this.#files.withMirror(location, async (mirror) => {
      try {
        if (location.relation === 'own') return await this.#update(location, mirror);
      } catch (error) {
        if (!(error instanceof QuorliteError) || error.code !== 'CONFIG_INVALID') throw error;
      }
      const known = location.info?.file ?? imported;
      const keeps = hasData(inspect(path));
      await withMirrorLock(sidecar, this.#files.settings.timeoutMs, () =>
        placeMarker(sidecar, mirroredFileOf(location), keeps),
      );
      await mirror.refresh(false);
      if (known) await restoreTime(sidecar, known.modifiedAt, this.#files.settings.timeoutMs);
    });
    await this.#files.records.add(this.#access.locator, location);
  }

  /** An older copy can have the database's content. It gets the current index, because a running application rejects the old one. */
  async #update({ path, sidecar }: Location, mirror: Mirror): Promise<void> {
    const { index } = await mirror.catchUp();
    await this.#files.read(path, false);
    await withMirrorLock(sidecar, this.#files.settings.timeoutMs, async (lock) => {
      const { stamp } = inspect(path);
      if (stamp !== undefined && stamp.index < index)
        await restamp(sidecar, lock, mirror.file, index);
    });
  }

  /** Replaces the database with the file, or creates it. */
  async import(path: string): Promise<void> {
    const { provisioner } = this.#access;
    const location = await this.#locate(path);
    const { name, found, sidecar } = location;
    if (!hasData(found)) throw badRequest(`${path} has no data`, 'nothing was changed');
    if (found.kind === 'mirror')
      await withMirrorLock(sidecar, this.#files.settings.timeoutMs, (lock) =>
        new Journal(sidecar, lock).recover(),
      );
    if (location.id === null) await provisioner.provide({ name, path, create: true }, true);
    else {
      await this.#expectSupported(location);
      await new FileChanges(this.#files, this.#access).replaceByFile(location, path, true);
    }
    await this.fetch(path, attributesOf(path));
  }

  /** Returns the database to its newest undo point. Its current state becomes a new one. */
  async undo(path: string): Promise<void> {
    const { host, locator, undoPoints } = this.#access;
    const location = await this.#locate(path);
    const [point] = await undoPoints.of(location.name);
    if (point === undefined) {
      throw new QuorliteError('NOT_FOUND', `the database ${location.name} has no undo point`, {
        hint: 'for an earlier state, run: quorlite databases fork --at TIME',
      });
    }
    if (location.id === null)
      await host.client.databases.fork(point.database, location.name, locator.limits);
    else
      await new FileChanges(this.#files, this.#access).replaceByDatabase(location, point.database);
    await this.fetch(path);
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
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `this needs feature level ${Since.pageCommits}, and a token with the pages right`,
      { hint: 'nothing was changed; upgrade all nodes to 0.5 first' },
    );
  }
}

function kindOf({ found, relation, id }: Location, isMirrored: boolean): FileStatus['file'] {
  if (relation === 'own' && found.kind !== 'marker') return 'mirror';
  if (relation === 'own') return hasData(found) ? 'encrypted' : 'marker';
  if (relation === 'other' && id !== null && !isMirrored) return 'untouched';
  if (found.kind === 'missing' || found.kind === 'empty') return 'missing';
  return found.kind === 'ordinary' ? 'ordinary' : 'foreign';
}
