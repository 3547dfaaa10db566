/** The Durable Object class `QuorliteNode`, which starts, hibernates and wakes a node. */
import { checkRight } from '../../api/access/guard/rights.ts';
import { refusalOf } from '../../api/problem.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { numberOf } from '../../storage/row-storage.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import type { Grant } from '../../wire/access/grant.ts';
import type { Migration } from '../../wire/operation.ts';
import { configOfEnvironment, resolveObjectConfig } from './config.ts';
import {
  BINDING,
  nodeOfPath,
  nodePath,
  type ObjectContext,
  type ObjectNamespace,
  STANDALONE,
  type WorkerEnvironment,
} from './contract.ts';
import { EXISTING_ONLY } from './databases.ts';
import { createIncarnation, INCARNATION_HEADER, incarnationOf } from './incarnation.ts';
import { withIssuedTokens } from './issued-tokens.ts';
import { migrateAtStart } from './migrations.ts';
import { openObjectNode } from './object-node.ts';
import type { ObjectNode } from './object-server.ts';

/** Interval of the alarm that restarts an evicted voter, or a database whose backup may be incomplete. */
const WATCHDOG_MS = 30_000;
/** The minimum interval between idle checks. */
const IDLE_CHECK_MS = 1000;
/** A learner that cannot catch up hibernates after this long. */
const CATCH_UP_LIMIT_MS = 300_000;

/**
 * The Durable Object class that runs a cluster node or a standalone database. Export it from your Worker, and bind it
 * as `QUORLITE` with SQLite storage. The object named `node-1` is node 1 of the cluster, and so on; any other object is a
 * standalone database. The configuration comes from the Worker's `QUORLITE_*` variables.
 *
 * @example
 * export { QuorliteNode } from 'quorlite/worker';
 */
export class QuorliteNode {
  /** Marks the class as a Durable Object for Cloudflare's type definitions. */
  declare readonly __DURABLE_OBJECT_BRAND: never;
  /** The Durable Object's state. */
  protected readonly ctx: ObjectContext;
  /** The Worker's variables, secrets and bindings. */
  protected readonly env: WorkerEnvironment;
  /**
   * The idle time in milliseconds after which a node that is not a cluster voter stops, so that the object can
   * hibernate.
   */
  protected readonly sleepMs: number = 10_000;
  /**
   * The migrations of named standalone databases. Each database applies the pending ones when it starts, before it
   * serves a request. If one fails, the error is logged, the database keeps its previous schema, and the next start
   * tries again. Cluster nodes and observers ignore this list.
   *
   * @example
   * class Tenant extends QuorliteNode {
   *   migrations = [{ id: 1, name: 'notes', sql: 'CREATE TABLE notes (text TEXT)' }];
   * }
   */
  protected readonly migrations: readonly Migration[] = [];
  #node: ObjectNode | null = null;
  #migrating: Promise<void> | null = null;
  #closing: Promise<void> | null = null;
  #sleep: ReturnType<typeof setTimeout> | null = null;
  #startedAt = 0;
  #hasAutomaticBackups = false;

  /** Called by the platform with the object's state and the Worker's variables and bindings. */
  constructor(ctx: ObjectContext, env: object) {
    this.ctx = ctx;
    this.env = env as WorkerEnvironment;
  }

  /**
   * Returns the configuration of the node with this ID. Override it to set options in code. The ID is 0 for a named
   * standalone database, which ignores `nodes` and `role`.
   *
   * @example
   * class Mine extends QuorliteNode {
   *   override configure(id: number) {
   *     return { ...super.configure(id), engine: sqljs };
   *   }
   * }
   */
  configure(_id: number): NodeConfig {
    return configOfEnvironment(this.env);
  }

  /** Handles HTTP requests and WebSocket upgrades. Starts the node if it is not running. */
  async fetch(request: Request): Promise<Response> {
    try {
      const { pathname } = new URL(request.url);
      const node = await this.#running(nodeOfPath(pathname), request.headers.has(EXISTING_ONLY));
      if (request.method === 'DELETE' && pathname === nodePath(STANDALONE)) {
        return await this.#delete(node, request);
      }
      if (request.method === 'GET' && pathname === nodePath(STANDALONE)) {
        const headers = { [INCARNATION_HEADER]: incarnationOf(this.ctx.storage) };
        return new Response(null, { status: 204, headers });
      }
      return await node.fetch(request);
    } catch (error) {
      return refusalOf(request, asQuorliteError(error, 'not-applied'));
    }
  }

  /** Deletes the database. Requires the `admin` right. */
  async #delete(node: ObjectNode, { url, headers }: Request): Promise<Response> {
    const response = await node.fetch(new Request(`${url}/v1/whoami`, { headers }));
    if (!response.ok) return response;
    checkRight((await response.json()) as Grant, 'admin');
    if (node.configuredMembers > 1) {
      throw new QuorliteError(
        'CONFLICT',
        'this Durable Object is a cluster member: remove it from the cluster instead',
      );
    }
    const { storage } = this.ctx;
    if (storage.deleteAll === undefined) {
      throw new QuorliteError('NOT_SUPPORTED', 'this storage cannot be deleted');
    }
    // Concurrent requests wait, and then start a node on the empty storage.
    await this.#close(node, async () => {
      await storage.deleteAlarm();
      await storage.deleteAll!();
    });
    return new Response(null, { status: 204 });
  }

  /** The platform's alarm handler. Restarts a node that was evicted or has a backup due. */
  async alarm(): Promise<void> {
    // A deletion may be in progress.
    if (this.#closing !== null) await this.#closing;
    if (this.#storedId() === null) return;
    try {
      await this.#running(null);
    } finally {
      // Also after a failed start, because the platform retries an alarm only six times.
      const node = this.#node;
      if (node === null ? !this.#sharesAlarm : !this.#maySleep(node) || this.#watchesBackups(node))
        await this.#armWatchdog();
    }
  }

  /** Returns the node, starting it if necessary. `named` is the id in the request path. */
  async #running(named: number | null, mustExist: boolean = false): Promise<ObjectNode> {
    if (this.#closing !== null) await this.#closing;
    if (mustExist && this.#node === null && this.#storedId() === null) {
      throw new QuorliteError('NOT_FOUND', 'there is no database with this name', {
        hint: 'check the name; the Worker creates a database when it first uses connect with that name',
      });
    }
    const node = this.#node ?? this.#start(this.#resolveId(named));
    if (this.#migrating !== null) await this.#migrating;
    return node;
  }

  /**
   * An object keeps its stored node id, so that a member never runs standalone without its cluster. A path, which a
   * client may have chosen, makes an object node N only if it is that node's object.
   */
  #resolveId(named: number | null): number {
    const stored = this.#storedId();
    const id = named === null || named === STANDALONE ? (stored ?? named ?? 1) : named;
    if (id === stored || id === STANDALONE || this.#isObjectOf(id)) return id;
    if (stored !== null) return stored;
    const { nodes, observe } = this.configure(id);
    // Observers are not members, so any number of them can share a path.
    if (observe !== undefined) return id;
    if (named === null || (id === 1 && nodes === undefined)) return STANDALONE;
    throw new QuorliteError('NOT_FOUND', `this Durable Object is not node ${id}`, {
      hint: `node ${id} is the object named node-${id}; reach a standalone database with connect or forwardToDatabase`,
    });
  }

  #isObjectOf(id: number): boolean {
    const own = this.ctx.id;
    const name = `node-${id}`;
    if (own?.name !== undefined) return own.name === name;
    // Some runtimes do not pass the name to the object. Without a binding, only the path is left.
    const namespace = this.env[BINDING] as ObjectNamespace | undefined;
    if (own === undefined || namespace === undefined) return true;
    return String(namespace.idFromName(name)) === String(own);
  }

  #start(id: number): ObjectNode {
    if (id === STANDALONE && this.#storedId() === null) createIncarnation(this.ctx.storage);
    this.#storeId(id);
    const node = this.openNode(id);
    this.#node = node;
    this.#startedAt = Date.now();
    const isVoter = node.configuredMembers > 1 && !node.mayHibernate;
    // The platform may stop the object without notice, so the alarm must precede the first write.
    if (isVoter || this.#watchesBackups(node)) void this.#armWatchdog();
    if (!isVoter) this.#sleepLater(node);
    if (id === STANDALONE && !node.mayHibernate && this.migrations.length > 0) this.#migrate(node);
    // After a failure, which may have happened already, the next request restarts the node.
    node.service.whenFailed?.(() => {
      if (this.#node === node) void this.#close(node);
    });
    return node;
  }

  #migrate(node: ObjectNode): void {
    const migrating = migrateAtStart(node, this.migrations).then(() => {
      if (this.#migrating === migrating) this.#migrating = null;
    });
    this.#migrating = migrating;
  }

  /** Opens this object's node. `QuorliteObserver` overrides it. */
  protected openNode(id: number): ObjectNode {
    const resolved = resolveObjectConfig(this.configure(id), id);
    const { backup } = resolved;
    this.#hasAutomaticBackups = backup !== null && (backup.continuous || backup.cron !== 'off');
    const own = id === STANDALONE ? this.ctx.id : undefined;
    const database = own && { objectId: String(own), incarnation: incarnationOf(this.ctx.storage) };
    return openObjectNode({
      resolved: database ? withIssuedTokens(resolved, database) : resolved,
      storage: this.ctx.storage,
      namespace: this.env[BINDING] as ObjectNamespace | undefined,
      ownsAlarm: true,
    });
  }

  #writesBackups(node: ObjectNode): boolean {
    return this.#hasAutomaticBackups && !node.mayHibernate;
  }

  /** An object has one alarm. The watchdog would replace that of a subclass, and call its handler at the wrong time. */
  get #sharesAlarm(): boolean {
    return this.alarm !== QuorliteNode.prototype.alarm;
  }

  #watchesBackups(node: ObjectNode): boolean {
    return this.#writesBackups(node) && !this.#sharesAlarm;
  }

  #armWatchdog(): Promise<void> {
    return this.ctx.storage.setAlarm(Date.now() + WATCHDOG_MS);
  }

  /**
   * Timers and connections keep an object awake, so an idle node that no voter depends on stops.
   * The next request restarts it, and clients reconnect on their next call.
   */
  #sleepLater(node: ObjectNode): void {
    const ms = Math.max(node.lastUse + this.sleepMs - Date.now(), IDLE_CHECK_MS);
    this.#sleep = setTimeout(() => {
      this.#sleep = null;
      if (!this.#maySleep(node)) void this.#armWatchdog();
      else if (this.#isIdle(node)) void this.#close(node, () => this.#wakeForBackup(node));
      else this.#sleepLater(node);
    }, ms);
  }

  /** A voter in a multi-node cluster never hibernates. */
  #maySleep(node: ObjectNode): boolean {
    return node.mayHibernate || node.service.status().members.length <= 1;
  }

  #isIdle(node: ObjectNode): boolean {
    const now = Date.now();
    if (node.activeRequests > 0 || now - node.lastUse < this.sleepMs) return false;
    if (this.#migrating !== null || node.service.backups?.isReplaying) return false;
    const backup = node.service.backups?.status();
    if (!node.mayHibernate) return node.peers === 0 && !(backup?.copying && backup.problem === '');
    return node.caughtUp || now - this.#startedAt >= CATCH_UP_LIMIT_MS;
  }

  /**
   * Replaces the watchdog of a hibernating database: with an alarm for the next backup if some writes
   * are not backed up, and otherwise with none.
   */
  async #wakeForBackup(node: ObjectNode): Promise<void> {
    const { service } = node;
    const backup = service.backups?.status();
    if (backup === undefined || !this.#writesBackups(node)) return;
    // The schedule is unknown until the newest backup has been found in the store.
    const isUnknown = backup.name === null && !this.#sharesAlarm;
    const isDue = backup.continuous || backup.problem !== '' || isUnknown;
    const dueAt = isDue ? 0 : Date.parse(backup.nextCopyAt ?? '');
    if (backup.index < service.status().index && dueAt >= 0) {
      await this.ctx.storage.setAlarm(Math.max(dueAt, Date.now() + WATCHDOG_MS));
    } else if (!this.#sharesAlarm) await this.ctx.storage.deleteAlarm();
  }

  /** Stops the node, then runs `next`. A new node can start only after both. */
  #close(node: ObjectNode, next: () => Promise<void> = async () => {}): Promise<void> {
    if (this.#sleep !== null) clearTimeout(this.#sleep);
    this.#sleep = null;
    this.#node = null;
    const closing = node
      .shutdown()
      // Either the node had already failed, or the next start fails again and reports the error.
      .catch(() => {})
      .then(next);
    const over = (): void => {
      this.#closing = null;
    };
    this.#closing = closing.then(over, over);
    return closing;
  }

  /** The node id is stored because an alarm has no request path. Reading it leaves an empty object empty. */
  #storedId(): number | null {
    const { sql } = this.ctx.storage;
    const [table] = [...sql.exec("SELECT 1 FROM sqlite_master WHERE name = 'own_number'")];
    if (table === undefined) return null;
    const [row] = [...sql.exec('SELECT node FROM own_number')];
    return row === undefined ? null : numberOf(row['node']);
  }

  #storeId(id: number): void {
    if (this.#storedId() === id) return;
    const { sql } = this.ctx.storage;
    sql.exec('CREATE TABLE IF NOT EXISTS own_number (id INTEGER PRIMARY KEY, node INTEGER)');
    sql.exec('INSERT OR REPLACE INTO own_number (id, node) VALUES (1, ?)', id);
  }
}
