/** Finds the database of a path, and how the file at that path relates to it. */
import type { Client } from '../../../../client/contract.ts';
import { DRIVER, type Driver } from '../../../../client/driver.ts';
import { mirroredMark } from '../../../../import/sqlite/file-marks.ts';
import { amendError } from '../../../../util/error.ts';
import { type DatabaseId, MAIN, MAIN_ID } from '../../../../wire/databases.ts';
import type { MirroredFile } from '../../../mirror/placement.ts';
import { type FileRecord, Sidecar } from '../../../mirror/sidecar.ts';
import { type Found, glance, inspect, placeOf, shortClusterId } from '../../../mirror/stamp.ts';
import type { DatabaseNames } from '../../../names.ts';
import type { Encryption } from '../environment.ts';
import type { Host } from '../host.ts';
import { hasCode, withRetries } from '../retry.ts';
import { decide } from './decision.ts';
import { factsOf } from './facts.ts';
import { databaseHidden, keyMissing } from './messages.ts';

/** How long the cluster remembers that the application has deleted a database. */
const TOMBSTONE_MS = 365 * 86_400_000;

export interface Location {
  readonly path: string;
  readonly name: string;
  readonly cluster: string;
  /** Null if the database does not exist. */
  readonly id: DatabaseId | null;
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

export function mirroredFileOf({ path, name, cluster, id, isEncrypted }: Location): MirroredFile {
  return { path, name, cluster, database: id!, isEncrypted };
}

/** The name of the database that the file had last. */
export function recordedName({ name, found, record }: Location): string {
  return found.kind === 'marker' ? found.database : (record?.database ?? name);
}

export class Locator {
  readonly host: Host;
  readonly limits: { readonly timeoutMs: number; readonly waitForLongWrites: true };
  readonly encryption: Encryption;
  readonly #names: DatabaseNames;
  #cluster: string | undefined;

  constructor(host: Host, names: DatabaseNames, timeoutMs: number, encryption: Encryption) {
    this.host = host;
    this.encryption = encryption;
    this.#names = names;
    this.limits = { timeoutMs, waitForLongWrites: true };
  }

  /** It first removes the file if the application has deleted its database, as on another machine. */
  async locate(path: string, look: typeof glance = inspect): Promise<Location> {
    const sidecar = new Sidecar(path);
    // Read before the catalog, so that the file is not newer than that.
    const record = sidecar.readRecord();
    const found = look(path);
    if (found.kind === 'marker' && found.isEncrypted && this.encryption === 'unset')
      throw keyMissing(path);
    let name = this.#names.nameOf(path);
    let id = await this.#idOf(name);
    if (look === glance && id !== null) return this.locate(path);
    this.#cluster ??= await this.#clusterId();
    const cluster = this.#cluster;
    const { stamp } = found;
    const isHere = stamp?.place === placeOf(path);
    const earlier =
      found.kind === 'marker' && isHere
        ? { cluster: stamp.cluster, id: stamp.database, database: found.database }
        : record?.path === path && record;
    // The program may have started in another directory.
    if (earlier && earlier.cluster === cluster && earlier.database !== name) {
      if (this.#names.mayKeep(path, earlier.database)) {
        const earlierId = await this.#idOf(earlier.database);
        if (earlierId === earlier.id) [name, id] = [earlier.database, earlierId];
      }
    }
    const isEncrypted = this.encryption === 'on';
    const base = { path, name, cluster, id, isEncrypted, sidecar, record, found };
    if (stamp?.cluster === cluster && stamp.database === id) return { ...base, relation: 'own' };
    if (stamp === undefined || !isHere) return { ...base, relation: 'other' };
    if (stamp.cluster !== cluster || !(await this.wasDeleted(stamp.database)))
      return { ...base, relation: 'orphan' };
    const action = decide({ occasion: 'lookup', ...factsOf(base), isCopy: sidecar.isCopy });
    if (action !== 'remove') return { ...base, relation: 'other' };
    if (inspect(path).stamp?.database === stamp.database) sidecar.removeWithFile();
    return this.locate(path);
  }

  /** Whether the application's calls on the file concern its database. They do not for one of release 0.4. */
  async isMirrored({ relation, id, name }: Location): Promise<boolean> {
    if (id === null || relation === 'own') return id !== null;
    return (await this.read((options) => mirroredMark(this.database(name)).get(options))) === 1;
  }

  /** Throws `FORBIDDEN` for an orphan whose database may only be hidden from the token. Nothing is hidden from `admin`. */
  async expectVisible(location: Location): Promise<void> {
    const { path, relation, id, found, cluster } = location;
    if (relation !== 'orphan' || id !== null || found.stamp?.cluster !== cluster) return;
    const driver: Driver = Reflect.get(this.host.client, DRIVER);
    const rights = await this.read(async ({ timeoutMs }) =>
      driver.rights?.({ timeoutMs, signal: undefined }),
    );
    if (rights && !rights.includes('admin')) throw databaseHidden(path, recordedName(location));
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

  async #idOf(name: string): Promise<DatabaseId | null> {
    if (name === MAIN) {
      // A cluster below feature level 4 has no catalog. The read waits until the cluster has its id.
      if (this.#cluster === undefined)
        await this.read((options) => mirroredMark(this.database(MAIN)).get(options));
      return MAIN_ID;
    }
    const { databases } = this.host.client;
    const [first] = await this.read((options) =>
      databases.list({ ...options, prefix: name, limit: 1 }),
    );
    return first?.name === name ? first.id : null;
  }

  async #clusterId(): Promise<string> {
    const status = await withRetries(this.limits.timeoutMs, (timeoutMs) =>
      this.host.client.status({ timeoutMs }),
    );
    return shortClusterId(status.clusterId);
  }

  #tombstones(): ReturnType<Client['cache']> {
    return this.host.client.cache('_file.deleted');
  }

  /** Tells the other machines that they may remove their mirrors once the database is gone. */
  async markDeleted(id: DatabaseId): Promise<void> {
    await this.#tombstones().set(`${id}`, 1, { ...this.limits, ttlMs: TOMBSTONE_MS });
  }

  async wasDeleted(id: DatabaseId): Promise<boolean> {
    try {
      return (await this.read((options) => this.#tombstones().get(`${id}`, options))) !== undefined;
    } catch (error) {
      if (hasCode(error, 'FORBIDDEN')) return false;
      throw error;
    }
  }
}
