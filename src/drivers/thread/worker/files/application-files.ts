/** Opens and reads the application's files: it decides what may happen to the file at a path, and shares the mirrors. */
import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, relative, sep } from 'node:path';
import { fingerprintOf, importedMark, renamedMark } from '../../../../import/sqlite/file-marks.ts';
import { codeOf } from '../../../../runtime/servers/directory-entries.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { isSameOrigin } from '../../../../wire/position.ts';
import { DeclaredFiles } from '../../../declared-files.ts';
import { hasOtherReaders } from '../../../foreign-locks.ts';
import { type CopyKeys, hashOfCopy } from '../../../mirror/encrypted-copy.ts';
import { hasSourceName } from '../../../mirror/file-names.ts';
import { withCopy } from '../../../mirror/in-place.ts';
import { withMirrorLock } from '../../../mirror/lock.ts';
import { createMarker, placeMarker, restamp } from '../../../mirror/placement.ts';
import { expectWritable, isRecordOf, stateOf } from '../../../mirror/sidecar.ts';
import { glance, hasData, hasEncryptedCopy, inspect, isBareMarker } from '../../../mirror/stamp.ts';
import { DatabaseNames } from '../../../names.ts';
import type { OpenRequest, PathResults, Settings } from '../../protocol.ts';
import type { Host } from '../host.ts';
import type { Hosts } from '../hosts.ts';
import { openLocalFile } from '../local-file.ts';
import { notice } from '../log.ts';
import { Provisioner } from '../provision.ts';
import { hasCode } from '../retry.ts';
import { InUse } from './in-use.ts';
import { type Location, Locator, mirroredFileOf, recordedName } from './locator.ts';
import {
  changedOutside,
  command,
  databaseMissing,
  disagreement,
  encryptedImport,
  namedLikeSource,
  removedOutside,
} from './messages.ts';
import { Mirror, type MirrorDeps } from './mirror.ts';
import { Outage } from './outage.ts';
import { reportPlainCopies, reportUnopenedFiles } from './plain-files.ts';
import { UndoPoints } from './undo-points.ts';
import { notCurrent, reportUntouched } from './untouched.ts';

/** What belongs to one host. */
export interface Access {
  readonly host: Host;
  readonly locator: Locator;
  readonly provisioner: Provisioner;
  readonly undoPoints: UndoPoints;
}

interface Opened {
  readonly name: string;
  readonly mirror: Mirror | null;
}

interface SharedMirror {
  readonly mirror: Mirror;
  users: number;
  /** How many of the users are open files. */
  connections: number;
  /** Whether one of those could write. */
  hasWriter: boolean;
}

export class ApplicationFiles {
  readonly settings: Settings;
  readonly names: DatabaseNames;
  readonly declared: DeclaredFiles;
  readonly inUse: InUse = new InUse();
  readonly outage: Outage;
  /** Whether a connection of this thread has the write lock of that file. */
  readonly holdsLock: (path: string) => boolean;
  /** The paths whose databases the application has just deleted or renamed. A file that it puts there is imported immediately. */
  readonly vacated: Set<string> = new Set();
  readonly #hosts: Hosts;
  readonly #accesses = new WeakMap<Host, Access>();
  #latest: Access | null = null;
  readonly #mirrors = new Map<string, SharedMirror>();
  readonly #closing = new Set<Promise<void>>();
  /** The id of the database that each path has had a file of in this process. */
  readonly #seen = new Map<string, number>();
  readonly #stamps: MirrorDeps['stamps'] = new Map();
  readonly #reported = new Set<string>();
  /** How many calls of `open` are running for each path. */
  readonly #opening = new Map<string, number>();
  #hasLookedForPlainFiles = false;

  constructor(settings: Settings, hosts: Hosts, holdsLock: (path: string) => boolean) {
    this.settings = settings;
    this.names = new DatabaseNames({ ...settings.env, QUORLITE_ROOT: settings.root });
    this.declared = new DeclaredFiles(settings.env, settings.root);
    this.holdsLock = holdsLock;
    this.#hosts = hosts;
    this.outage = new Outage(settings.timeoutMs, async () => {
      const { host, locator } = await this.access();
      return locator.read((options) => host.client.databases.list({ ...options, limit: 1 }));
    });
  }

  async access(): Promise<Access> {
    const host = await this.#hosts.current();
    if (!this.#accesses.has(host)) {
      const { timeoutMs, undoMs } = this.settings;
      const locator = new Locator(host, this.names, timeoutMs, this.#hosts.encryption);
      const provisioner = new Provisioner(host, timeoutMs, this.keys);
      const undoPoints = new UndoPoints(locator, undoMs);
      this.#accesses.set(host, { host, locator, provisioner, undoPoints });
    }
    return (this.#latest = this.#accesses.get(host)!);
  }

  /** Known once `access` has resolved. */
  get keys(): CopyKeys {
    return this.#hosts.keys;
  }

  noticeOnce(text: string): void {
    if (!this.#reported.has(text)) notice(text);
    this.#reported.add(text);
  }

  tick(): void {
    if (this.#latest === null) return;
    for (const { mirror, connections } of this.#mirrors.values()) {
      if (connections === 0) continue;
      mirror.tick();
      this.inUse.respond(mirror, this.#latest.locator);
    }
    this.#latest.undoPoints.tick();
  }

  /** Updates all mirrors before the host closes. Nothing runs in the background until the next request. */
  async flush(): Promise<void> {
    this.#latest = null;
    const flushing = [...this.#mirrors.values()].map(({ mirror }) => mirror.flush());
    await Promise.all([...flushing, ...this.#closing]);
  }

  /** Makes sure that the database exists, and that the file is its mirror. The caller passes that to `close`. */
  async open(request: OpenRequest): Promise<Opened> {
    const { path } = request;
    this.#opening.set(path, (this.#opening.get(path) ?? 0) + 1);
    try {
      const opened = await this.#open(request);
      if (this.#hosts.encryption === 'on') this.#reportPlainFiles(path);
      return opened;
    } finally {
      const others = this.#opening.get(path)! - 1;
      if (others === 0) this.#opening.delete(path);
      else this.#opening.set(path, others);
    }
  }

  isInUse(path: string): boolean {
    return this.#opening.has(path) || this.#mirrors.has(path);
  }

  #reportPlainFiles(path: string): void {
    reportPlainCopies(this, path);
    if (this.#hasLookedForPlainFiles) return;
    this.#hasLookedForPlainFiles = true;
    // The token may not be allowed to list databases.
    reportUnopenedFiles(this).catch(() => {});
  }

  async #open(request: OpenRequest): Promise<Opened> {
    const { path, create, isReadOnly, isOwnFile } = request;
    const { host, locator, provisioner } = await this.access();
    let location = await locator.locate(path);
    let imported: string | undefined;
    if (location.relation === 'orphan' && location.id === null) throw orphaned(location);
    if (location.relation === 'other') {
      const { name, found } = location;
      const state = stateOf(path);
      const mayImport = hasData(found);
      if (found.kind === 'marker' && !mayImport && location.id === null) throw orphaned(location);
      if (location.id === null && !isReadOnly) expectOneName(path);
      // An empty file is an empty database, which needs no permission to be created.
      const provision = { name, path, create: create || found.kind !== 'missing', isOwnFile };
      if (await provisioner.provide(provision, mayImport)) imported = state;
      location = await locator.locate(path);
    }
    const { name } = location;
    if (location.id === null) throw new QuorliteError('NOT_FOUND', `${path} was deleted`);
    if (!(await locator.isMirrored(location))) {
      if (location.relation === 'orphan') throw orphaned(location);
      const report = { host, wasImported: imported !== undefined, isReadOnly };
      for (const text of reportUntouched(location, report)) this.noticeOnce(text);
      return { name, mirror: null };
    }
    const hidden = relative(this.names.root, dirname(path)).split(sep).find(hasSourceName);
    if (hidden !== undefined) this.noticeOnce(namedLikeSource(hidden));
    this.vacated.delete(path);
    const shared = this.#share(location);
    shared.connections++;
    shared.hasWriter ||= !isReadOnly;
    try {
      await this.#adopt(location, shared.mirror, imported, isOwnFile);
    } catch (error) {
      // The database can be used although its file cannot be written.
      if (isLocalFailure(error)) shared.mirror.report(error);
      else {
        this.close(shared.mirror);
        throw error;
      }
    }
    return { name, mirror: shared.mirror };
  }

  close(mirror: Mirror): void {
    const shared = this.#mirrors.get(mirror.file.path);
    if (shared?.mirror !== mirror) return;
    shared.connections--;
    this.#release(shared);
  }

  #share(location: Location): SharedMirror {
    const file = mirroredFileOf(location);
    let shared = this.#mirrors.get(file.path);
    if (shared === undefined || shared.mirror.isGone || !isSameOrigin(shared.mirror.file, file)) {
      // The connections to an earlier database of this path end.
      void shared?.mirror.close();
      const deps = {
        timeoutMs: this.settings.timeoutMs,
        keys: this.keys,
        isDurable: this.#hosts.isDurable,
        stamps: this.#stamps,
        currentHost: () => this.#hosts.current(),
        wasDeleted: async (id: number) => (await this.access()).locator.wasDeleted(id),
      };
      shared = { mirror: new Mirror(file, deps), users: 0, connections: 0, hasWriter: false };
      this.#mirrors.set(file.path, shared);
    }
    shared.users++;
    return shared;
  }

  #release(shared: SharedMirror): void {
    const { mirror } = shared;
    if (--shared.users > 0 || this.#mirrors.get(mirror.file.path) !== shared) return;
    this.#mirrors.delete(mirror.file.path);
    const closing = mirror.flush().then(() => mirror.close());
    this.#closing.add(closing);
    void closing.then(() => this.#closing.delete(closing));
  }

  /** Stops the updates of a file, and fails the later calls of its connections. */
  async forget(path: string): Promise<void> {
    const shared = this.#mirrors.get(path);
    this.#mirrors.delete(path);
    this.#seen.delete(path);
    this.#stamps.delete(path);
    await Promise.all([shared?.mirror.close(), ...this.#closing]);
  }

  async withMirror<T>(location: Location, work: (mirror: Mirror) => Promise<T>): Promise<T> {
    const shared = this.#share(location);
    try {
      return await work(shared.mirror);
    } finally {
      this.#release(shared);
    }
  }

  /** Makes the file of a mirrored database its own. `imported` is the `stateOf` the file if this process has just imported it. */
  async #adopt(
    location: Location,
    mirror: Mirror,
    imported?: string,
    isOwnFile?: boolean,
  ): Promise<void> {
    const { path, found } = location;
    if (location.relation === 'own') await this.#expectUnchanged(location, mirror);
    else if (location.relation === 'orphan' && found.stamp?.cluster === location.cluster)
      await mirror.displace(found.stamp);
    else if (location.relation === 'orphan' && hasData(found))
      await this.#adoptEqual(location, mirror);
    else await this.#displace(location, imported, isOwnFile);
    this.#seen.set(path, location.id!);
    mirror.isAdopted = true;
    const record = location.sidecar.readRecord();
    // A mirror that is only outdated is updated in the background.
    const isComplete = location.isEncrypted
      ? hasEncryptedCopy(inspect(path)) && record?.copyIndex !== undefined
      : inspect(path).kind === 'mirror' && record?.content !== undefined;
    if (!isComplete || record!.state !== stateOf(path)) await mirror.refresh(false);
  }

  async #expectUnchanged(location: Location, mirror: Mirror): Promise<void> {
    const { path, name, found, record } = location;
    if (found.stamp === undefined || !hasData(found)) return;
    const recorded = record?.content?.index ?? record?.copyIndex ?? 0;
    if (isRecordOf(record, found.stamp) && recorded > found.stamp.index)
      throw changedOutside(path, name);
    mirror.expectNotOlder();
    const { index, hash } = await mirror.catchUp();
    if (found.stamp.index > index) await this.#adoptEqual(location, mirror, { index, hash });
    else if (location.sidecar.isCopy && this.#hashOfFile(location) !== hash)
      await mirror.displaceCopy();
  }

  #hashOfFile({ path, found, record }: Location): string | null | undefined {
    return found.kind === 'marker' ? hashOfCopy(path, this.keys) : record?.content?.hash;
  }

  /** A mirror of another history, as after a restore of the whole cluster, can continue only if it has the same content. */
  async #adoptEqual(
    location: Location,
    mirror: Mirror,
    known?: { readonly index: number; readonly hash: string },
  ): Promise<void> {
    const { path, name, record, sidecar, relation, found } = location;
    const { index, hash } = known ?? (await mirror.catchUp());
    if (this.#hashOfFile(location) !== hash || record?.state !== stateOf(path)) {
      if (relation === 'orphan' && (await mirror.cameFrom(found.stamp!)))
        return mirror.displace(found.stamp!);
      const what = relation === 'own' ? 'is ahead of the cluster' : 'belongs to another cluster';
      throw disagreement(path, name, what);
    }
    await withMirrorLock(sidecar, this.settings.timeoutMs, (lock) =>
      restamp(sidecar, lock, mirror.file, index),
    );
    this.#stamps.delete(path);
  }

  /** Puts the marker in the place of a missing or empty file, or of one whose data the database has had. */
  async #displace(location: Location, imported?: string, isOwnFile?: boolean): Promise<void> {
    const { path, name, sidecar, record, found } = location;
    const { host, locator } = await this.access();
    const hadData = hasData(found);
    const state = stateOf(path);
    if (!hadData && this.#seen.get(path) === location.id) throw removedOutside(path, name);
    const label =
      hadData && state !== imported ? await importedAs(location, locator, this.keys) : undefined;
    if (found.kind !== 'missing') expectWritable(path);
    const kept = await withMirrorLock(sidecar, this.settings.timeoutMs, async () => {
      // Another process on this machine may have been faster.
      if (isSameOrigin(inspect(path).stamp, mirroredFileOf(location))) return null;
      const changed = (): Error =>
        record?.content || record?.copyIndex ? changedOutside(path, name) : unknownFile(location);
      // An imported file that returns while this process runs is meant to reset the database.
      if (label === null || (hadData && this.#seen.get(path) === location.id)) throw changed();
      // What the application has just written itself is no original.
      const keeps = hadData && !isOwnFile;
      if (hadData && (await hasOtherReaders(path)))
        notice(`another program has ${path} open. Stop it: its writes cannot reach the cluster`);
      else if (hadData && location.isEncrypted && this.#hosts.isDurable) {
        // The database has had this data, and no unencrypted copy of it may stay.
        if (stateOf(path) !== state) throw changed();
        if (keeps) notice(encryptedImport(path, name));
        return placeMarker(sidecar, mirroredFileOf(location), 'nothing', label, !sidecar.isHeld);
      }
      return withCopy(sidecar, keeps, (isInPlace) => {
        if (stateOf(path) !== state) throw changed();
        return placeMarker(sidecar, mirroredFileOf(location), keeps, label, isInPlace);
      });
    });
    if (!hadData && record?.content !== undefined && !location.isEncrypted)
      notice(`${path} was missing or empty, so it is downloaded again from the database ${name}`);
    if (!hadData || kept === null || location.isEncrypted) return;
    const how = imported === undefined ? 'had been imported' : 'was imported';
    notice(
      `${path} ${how} into the database ${name}, and is now a mirror that other programs can only read. The original is kept as ${kept}, with any -wal file. To make the mirror an ordinary file again, run: ${command('file', 'release', path)}. To copy the data, run: ${command('export', `${path}.export.db`, ...host.exportArguments, '--database', name)}`,
    );
  }

  /**
   * Downloads the file if only the cluster has its database, and removes it if the application has deleted that. No marker
   * may stay, because another program would copy it as if it were the database.
   */
  async exists(path: string): Promise<void> {
    await this.#place(path);
    if (!isBareMarker(glance(path))) return;
    const { locator } = await this.access();
    const location = await locator.locate(path);
    if (location.relation !== 'own') return;
    await this.withMirror(location, (mirror) =>
      this.#adopt(location, mirror).catch(async (error) => {
        if (isLocalFailure(error)) mirror.report(error);
        // Another instance may have deleted it meanwhile.
        else if ((await locator.locate(path)).id !== null) throw error;
      }),
    );
  }

  /** Like `exists`, but it leaves the download to its caller. */
  async #place(path: string): Promise<void> {
    const { locator, provisioner } = await this.access();
    let location = await locator.locate(path, glance);
    if (location.found.kind !== 'missing') return;
    if (location.id === null && !(await provisioner.isImporting(location.name))) {
      // An import may have finished between the two reads.
      location = await locator.locate(path, glance);
      if (location.id === null) return;
    }
    if (this.#seen.get(path) === location.id) return;
    if (await locator.isMirrored(location)) createMarker(mirroredFileOf(location));
    else placeEmptyFile(path);
  }

  /** Updates the mirror before the application reads it. */
  async read(path: string, holds: boolean, decrypts = false): Promise<PathResults['read']> {
    const open = this.#mirrors.get(path);
    try {
      if (
        open?.connections &&
        !decrypts &&
        open.mirror.isAdopted &&
        !open.mirror.isGone &&
        inspect(path).kind === (open.mirror.file.isEncrypted ? 'marker' : 'mirror')
      )
        return await open.mirror.refresh(holds);
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
    }
    await this.#place(path);
    const { locator } = await this.access();
    const location = await locator.locate(path, glance);
    if (!(await locator.isMirrored(location))) {
      await locator.expectVisible(location);
      if (holds && location.id !== null) this.noticeOnce(notCurrent(location));
      return null;
    }
    if (location.found.kind === 'missing') return null;
    try {
      return await this.withMirror(location, async (mirror) => {
        await this.#adopt(location, mirror);
        if (decrypts) mirror.decrypt();
        return mirror.refresh(holds);
      });
    } catch (error) {
      // SQLite could not change a read-only file either, so its content is current.
      const isReadOnly = location.relation === 'other' && /^(?:EROFS|EACCES)$/.test(codeOf(error));
      if (isReadOnly && !open?.hasWriter) return null;
      throw error;
    }
  }
}

/** A label for a file that the database has imported before, or null for any other. */
async function importedAs(
  { path, name, cluster, found: { stamp } }: Location,
  locator: Locator,
  keys: CopyKeys,
): Promise<string | null> {
  if (stamp?.cluster === cluster) {
    const renamed = renamedMark(locator.database(name), stamp.database);
    if ((await locator.read((options) => renamed.get(options))) === 1) return `${stamp.database}`;
  }
  const state = stateOf(path);
  const local = await openLocalFile(path, keys).catch(() => null);
  if (local === null) return null;
  const fingerprint = await fingerprintOf(local.file, local.wal)
    .catch((error) => {
      // Another process on this machine may have overwritten it with the marker.
      if (stateOf(path) === state) throw error;
      return null;
    })
    .finally(() => local.close());
  if (fingerprint === null) return null;
  const mark = importedMark(locator.database(name), fingerprint);
  return (await locator.read((options) => mark.get(options))) === 1 ? fingerprint : null;
}

/** The other names would miss every write. Package managers link the files of packages, but do not expect that to be shared. */
function expectOneName(path: string): void {
  const names = statSync(path, { throwIfNoEntry: false })?.nlink ?? 0;
  if (names <= 1 || path.includes('node_modules')) return;
  throw new QuorliteError('CONFIG_INVALID', `${path} has a hard link, so it was not imported`, {
    hint: 'remove the other link, replace the file with a copy, or name it in QUORLITE_LOCAL_FILES',
  });
}

function unknownFile({ path, name }: Location): QuorliteError {
  return disagreement(path, name, 'is not the file that was imported');
}

function orphaned(location: Location): QuorliteError {
  return databaseMissing(location.path, recordedName(location), hasData(location.found));
}

/** Whether it is a failure of this machine's files, and not of the cluster or a disagreement. */
function isLocalFailure(error: unknown): boolean {
  if (!(error instanceof QuorliteError)) return /^E[A-Z]+$/.test(codeOf(error));
  return /^(?:STORAGE_FAILED|LOCK_HELD|LOCK_LOST)$/.test(error.code);
}

function placeEmptyFile(path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, '', { flag: 'a' });
}
