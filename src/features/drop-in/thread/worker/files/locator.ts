/** Finds the database of a path, and how the file at that path relates to it. */

import { isAdmin } from '../../../../../client/connection-commits.ts';
import type { Client } from '../../../../../client/contract.ts';
import type { ListDatabasesOptions } from '../../../../../client/modules/databases.ts';
import { amendError } from '../../../../../util/error.ts';
import type { DatabaseId, DatabaseInfo } from '../../../../../wire/databases.ts';
import { mirroredMark, TOMBSTONES } from '../../../../import-export/import/sqlite/file-marks.ts';
import { endAbandonedEdit } from '../../../mirror/edit-copies.ts';
import type { CopyKeys } from '../../../mirror/encrypted-copy.ts';
import { Journal } from '../../../mirror/journal.ts';
import { withMirrorLock } from '../../../mirror/lock.ts';
import { type MirroredFile, setAsideFile } from '../../../mirror/placement.ts';
import { type FileRecord, Sidecar } from '../../../mirror/sidecar.ts';
import { type Found, glance, inspect, placeOf, shortClusterId } from '../../../mirror/stamp.ts';
import { type DatabaseNames, realDirectories } from '../../../names.ts';
import type { Encryption } from '../environment.ts';
import type { Host } from '../host.ts';
import { notice } from '../log.ts';
import type { Provisioner } from '../provision.ts';
import { hasCode, withRetries } from '../retry.ts';
import { isAncestor, type ReplicaState } from './ancestry.ts';
import type { Application } from './application.ts';
import { decide } from './decision.ts';
import { factsOf, writtenHash } from './facts.ts';
import {
  databaseHidden,
  endRecordedUnderOtherRoot,
  keyMissing,
  lostWritesOfDeleted,
  neverOpened,
  ofOtherApplication,
  recordedUnderOtherRoot,
} from './messages.ts';
import { OtherRoots } from './other-roots.ts';

/** How long the cluster remembers that the application has deleted a database. */
const TOMBSTONE_MS = 365 * 86_400_000;
const LIST_LIMIT = 1000;
/** Finding other spellings reads the whole catalog, so the result is reused for a time that grows with that. */
const SPELLINGS_MS = { least: 1000, perDatabase: 20 } as const;

/** Records that the application has deleted a database. */
interface Tombstone {
  readonly name: string;
  /** The database's last state. Null if it could not be read, and absent if release 0.5 has deleted it. */
  readonly last?: ReplicaState | null;
}

/** The databases that have another name than their recorded file would get now. */
interface Spellings {
  /** Those that the file keeps, by path. */
  readonly names: ReadonlyMap<string, string>;
  readonly otherRoots: OtherRoots;
}

export interface Location {
  readonly path: string;
  readonly name: string;
  readonly cluster: string;
  /** Null if the database does not exist. */
  readonly id: DatabaseId | null;
  readonly info: DatabaseInfo | null;
  readonly isEncrypted: boolean;
  readonly sidecar: Sidecar;
  readonly record: FileRecord | null;
  readonly found: Found;
  /**
   * `own`: the file is the database's mirror or marker. `orphan`: it is that of a database which this cluster lacks, or
   * no longer has under this name, and may be the last copy. `other`: anything else, including a copy of a mirror.
   */
  readonly relation: 'own' | 'orphan' | 'other';
}

export function mirroredFileOf({
  path,
  name,
  cluster,
  id,
  info,
  isEncrypted,
}: Location): MirroredFile {
  return { path, name, cluster, database: id!, isEncrypted, mode: info?.file?.mode };
}

/** The name of the database that the file had last. */
export function recordedName({ name, found, record }: Omit<Location, 'relation'>): string {
  return found.kind === 'marker' ? found.database : (record?.database ?? name);
}

export class Locator {
  readonly host: Host;
  readonly limits: { readonly timeoutMs: number; readonly waitForLongWrites: true };
  readonly encryption: Encryption;
  readonly #names: DatabaseNames;
  readonly #application: Application;
  readonly #provisioner: Provisioner;
  readonly #keys: CopyKeys;
  #cluster: string | undefined;
  #spellings!: Promise<Spellings>;
  #spellingsExpireAt = 0;
  #hasReportedUnlisted = false;

  constructor(
    host: Host,
    names: DatabaseNames,
    application: Application,
    timeoutMs: number,
    encryption: Encryption,
    provisioner: Provisioner,
    keys: CopyKeys,
  ) {
    this.#keys = keys;
    this.#provisioner = provisioner;
    this.host = host;
    this.encryption = encryption;
    this.#names = names;
    this.#application = application;
    this.limits = { timeoutMs, waitForLongWrites: true };
  }

  /** It first removes the file if the application has deleted its database, as on another machine. */
  async locate(path: string, look: typeof glance = inspect): Promise<Location> {
    const sidecar = new Sidecar(path);
    await endAbandonedEdit(sidecar);
    // Read before the catalog, so that the file is not newer than that.
    const record = sidecar.readRecord();
    const found = look(path);
    if (found.kind === 'marker' && found.isEncrypted && this.encryption === 'unset')
      throw keyMissing(path);
    const usual = this.#names.nameOf(path);
    let info = await this.#find(path);
    if (look === glance && info !== null) return this.locate(path);
    this.#cluster ??= await this.#clusterId();
    const cluster = this.#cluster;
    const { stamp } = found;
    const isHere = stamp?.place === placeOf(path);
    const earlier =
      found.kind === 'marker' && isHere
        ? { cluster: stamp.cluster, id: stamp.database, database: found.database }
        : record !== null &&
          (record.path === path || realDirectories()(record.path) === path) &&
          record;
    // The program may have started in another directory, or the file's directory has moved behind a link.
    if (earlier && earlier.cluster === cluster && earlier.database !== (info?.name ?? usual)) {
      if (this.#names.mayKeep(path, earlier.database)) {
        const kept = await this.infoOf(earlier.database);
        if (kept?.id === earlier.id) info = kept;
      }
    }
    if (info === null) await this.#expectSameRoot(path);
    const name = info?.name ?? usual;
    const id = info?.id ?? null;
    const isEncrypted = this.encryption === 'on';
    const base = { path, name, cluster, id, info, isEncrypted, sidecar, record, found };
    const isOwn = stamp?.cluster === cluster && stamp.database === id;
    // If only the mirror leads to the database, this is the other application's file. Both share it, as with SQLite.
    const isSameFile = isOwn && isHere && name !== usual;
    if (info !== null && !isSameFile && this.#application.isOfOther(path, info))
      throw ofOtherApplication(path, this.#application.name, info);
    if (isOwn) return { ...base, relation: 'own' };
    if (stamp === undefined || !isHere) return { ...base, relation: 'other' };
    const orphan: Location = { ...base, relation: 'orphan' };
    if (stamp.cluster !== cluster) return orphan;
    const tombstone = await this.#tombstoneOf(stamp.database, recordedName(base));
    if (tombstone === null) return orphan;
    const action = decide({
      occasion: 'lookup',
      ...factsOf(base),
      isCopy: sidecar.isCopy,
      mayHaveLostWrites: this.#mayHaveLostWrites(orphan, tombstone),
    });
    if (action === 'leave') return { ...base, relation: 'other' };
    if (action === 'set-aside') await this.#setAside(orphan);
    else if (inspect(path).stamp?.database === stamp.database) sidecar.removeWithFile();
    return this.locate(path);
  }

  /** A declared file without a database must not seem new if the cluster has it under another root. */
  async #expectSameRoot(path: string): Promise<void> {
    const { declared, assigned, root } = this.#names;
    if (!declared.declares(path) || assigned.has(path)) return;
    const { otherRoots } = await this.#currentSpellings();
    const earlier = otherRoots.ofPath(path);
    if (earlier !== undefined && (await this.#reread(earlier)) !== null)
      throw recordedUnderOtherRoot(path, root, earlier);
    for (const found of otherRoots.ofEnd(path)) {
      const similar = await this.#reread(found);
      if (similar === null) continue;
      const areTwoFiles = otherRoots.hasDeclaredFile(found) && this.#application.hasRootOf(similar);
      if (!areTwoFiles) throw endRecordedUnderOtherRoot(path, root, found);
    }
  }

  /** Null if the database has been deleted since the search. */
  async #reread({ name, id }: DatabaseInfo): Promise<DatabaseInfo | null> {
    const info = await this.infoOf(name);
    return info?.id === id ? info : null;
  }

  #mayHaveLostWrites(location: Location, { last }: Tombstone): boolean {
    if (last === null) return true;
    // Before feature level 6, lost writes cannot be detected.
    if (last === undefined || last.timelines === null) return false;
    const { found, sidecar, record } = location;
    const hash = writtenHash(location, this.#keys);
    const { timeline } = sidecar;
    const file = { index: found.stamp!.index, hash, timeline, wasAhead: record?.wasAhead };
    // The file may have been stamped between that state and the delete.
    return hash !== last.hash && !isAncestor(file, { ...last, index: Infinity });
  }

  /** Moves the mirror of a deleted database into its sidecar, and leaves no file at its path. */
  async #setAside(location: Location): Promise<void> {
    const { path, sidecar, found } = location;
    const { database } = found.stamp!;
    await withMirrorLock(sidecar, this.limits.timeoutMs, async (lock) => {
      if (inspect(path).stamp?.database !== database) return;
      await new Journal(sidecar, lock).recover();
      const kept = setAsideFile(sidecar);
      notice(lostWritesOfDeleted(path, kept));
    });
  }

  /**
   * Null unless the file is missing, and the cluster has its database. It waits for a running import, because the
   * application's first-start code would otherwise run on that data.
   */
  async locateRemote(path: string): Promise<Location | null> {
    for (let hasWaited = false; ; hasWaited = true) {
      const location = await this.locate(path, glance);
      const { found, info, name } = location;
      if (found.kind !== 'missing') return null;
      if (info !== null && (await this.#isPresent(info))) return location;
      if (hasWaited) {
        if (info !== null) await this.#reportUnlisted(path, info);
        return null;
      }
      await this.#provisioner.awaitImport(name, info !== null);
    }
  }

  /**
   * Whether the application's calls on the file concern its database. They do not for one without a mirror. An unfinished
   * import has set the mark too, which counts only with `isOpening`.
   */
  async isMirrored({ relation, info }: Location, isOpening: boolean = false): Promise<boolean> {
    if (info === null) return false;
    if (relation === 'own' || info.file !== undefined) return true;
    if (!(await this.#hasMirroredMark(info))) return false;
    return isOpening || !(await this.#provisioner.isUnfinished(info.name));
  }

  /** False for an empty database that no driver has opened, such as one that was created for a token. */
  async isListed(info: DatabaseInfo): Promise<boolean> {
    return info.file !== undefined || info.bytes > 0 || this.#hasMirroredMark(info);
  }

  async #reportUnlisted(path: string, info: DatabaseInfo): Promise<void> {
    if (this.#hasReportedUnlisted || (await this.isListed(info))) return;
    this.#hasReportedUnlisted = true;
    notice(neverOpened(path, info.name));
  }

  async #isPresent(info: DatabaseInfo): Promise<boolean> {
    if (info.file !== undefined) return true;
    return (await this.isListed(info)) && !(await this.#provisioner.isUnfinished(info.name));
  }

  async #hasMirroredMark({ name }: DatabaseInfo): Promise<boolean> {
    return (await this.read((options) => mirroredMark(this.database(name)).get(options))) === 1;
  }

  /** Throws `FORBIDDEN` for an orphan whose database may only be hidden from the token. Nothing is hidden from `admin`. */
  async expectVisible(location: Location): Promise<void> {
    const { path, relation, id, found, cluster } = location;
    if (relation !== 'orphan' || id !== null || found.stamp?.cluster !== cluster) return;
    const seesAll = await this.read(({ timeoutMs }) => isAdmin(this.host.client, timeoutMs));
    if (!seesAll) throw databaseHidden(path, recordedName(location));
  }

  database(name: string): Client {
    return this.host.client.database(name);
  }

  /** A linearizable read that waits through a failover. */
  read<T>(
    run: (options: Locator['limits'] & { consistency: 'linearizable' }) => Promise<T>,
  ): Promise<T> {
    return withRetries(this.limits.timeoutMs, (timeoutMs) =>
      run({ ...this.limits, timeoutMs, consistency: 'linearizable' }),
    ).catch((error) => {
      if (!hasCode(error, 'UNAUTHENTICATED')) throw error;
      throw amendError(error, {
        hint: 'set QUORLITE_TOKEN to a token or the API secret of this cluster',
      });
    });
  }

  async infoOf(name: string): Promise<DatabaseInfo | null> {
    const [first] = await this.#list({ prefix: name, limit: 1 });
    return first?.name === name ? first : null;
  }

  async *databases(...prefixes: readonly string[]): AsyncIterable<DatabaseInfo> {
    for (const prefix of prefixes) {
      let page: DatabaseInfo[] = [];
      do {
        page = await this.#list({ prefix, after: page.at(-1)?.name, limit: LIST_LIMIT });
        yield* page;
      } while (page.length === LIST_LIMIT);
    }
  }

  #list(filter: ListDatabasesOptions): Promise<DatabaseInfo[]> {
    return this.read((options) => this.host.client.databases.list({ ...options, ...filter }));
  }

  /** The databases that have another name than their recorded file would get now, by path. */
  async otherSpellings(): Promise<ReadonlyMap<string, string>> {
    return (await this.#currentSpellings()).names;
  }

  #currentSpellings(): Promise<Spellings> {
    if (performance.now() >= this.#spellingsExpireAt) {
      this.#spellingsExpireAt = Infinity;
      this.#spellings = this.#findSpellings();
      this.#spellings.catch(() => (this.#spellingsExpireAt = 0));
    }
    return this.#spellings;
  }

  async #findSpellings(): Promise<Spellings> {
    const names = new Map<string, string>();
    const otherRoots = new OtherRoots(this.#names);
    const resolveLinks = realDirectories();
    let keepMs: number = SPELLINGS_MS.least;
    for await (const info of this.databases(this.#names.prefix)) {
      const { name, file } = info;
      const path = file && this.#names.respelledPath(name, file, resolveLinks);
      if (path) names.set(path, name);
      otherRoots.add(info);
      keepMs += SPELLINGS_MS.perDatabase;
    }
    this.#spellingsExpireAt = performance.now() + keepMs;
    return { names, otherRoots };
  }

  async #find(path: string): Promise<DatabaseInfo | null> {
    for (const name of this.#names.namesOf(path)) {
      const info = await this.infoOf(name);
      if (info !== null) return info;
    }
    const name = (await this.otherSpellings()).get(path);
    const info = name === undefined ? null : await this.infoOf(name);
    // The name or a link may have changed since the search.
    const current =
      info?.file && this.#names.respelledPath(info.name, info.file, realDirectories());
    return current === path ? info : null;
  }

  async #clusterId(): Promise<string> {
    const status = await withRetries(this.limits.timeoutMs, (timeoutMs) =>
      this.host.client.status({ timeoutMs }),
    );
    return shortClusterId(status.clusterId);
  }

  #tombstones(): ReturnType<Client['cache']> {
    return this.host.client.cache(TOMBSTONES);
  }

  /** Tells the other machines that they may remove their mirrors once the database is gone. */
  async markDeleted(id: DatabaseId, tombstone: Tombstone): Promise<void> {
    await this.#tombstones().set(`${id}`, tombstone, { ...this.limits, ttlMs: TOMBSTONE_MS });
  }

  async wasDeleted(id: DatabaseId, name: string): Promise<boolean> {
    return (await this.#tombstoneOf(id, name)) !== null;
  }

  /** A tombstone precedes its delete, which protection or a crash can prevent. */
  async #tombstoneOf(id: DatabaseId, name: string): Promise<Tombstone | null> {
    if ((await this.infoOf(name))?.id === id) return null;
    try {
      const stored = await this.read((options) => this.#tombstones().get(`${id}`, options));
      // Release 0.5 stores only this number.
      if (stored === 1) return { name };
      const tombstone = stored as Tombstone | undefined;
      // After a rollback of the disks, another database can have had the id.
      return tombstone?.name === name ? tombstone : null;
    } catch (error) {
      if (hasCode(error, 'FORBIDDEN')) return null;
      throw error;
    }
  }
}
