/**
 * When a Durable Object with a node sleeps, and what wakes it, such as an alarm every so often: the class
 * `QuorliteNode`.
 */
import { checkRight } from '../../api/access/guard/rights.ts';
import { problemResponse } from '../../api/problem.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { numberOf } from '../../storage/row-storage.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { Grant } from '../../wire/grant.ts';
import { configOfEnvironment, resolveObjectConfig } from './config.ts';
import {
  ALONE,
  BINDING,
  nodeOfPath,
  nodePath,
  type ObjectContext,
  type ObjectNamespace,
  type WorkerEnvironment,
} from './contract.ts';
import type { ObjectNode } from './hosted.ts';
import { openObjectNode } from './object-node.ts';

/** An alarm wakes a member of a cluster that the platform has put away, milliseconds. */
const WATCHDOG_MS = 30_000;
/** How soon one that could not sleep when its time had come is looked at again, milliseconds. */
const LOOK_MS = 1000;
/** A learner that cannot catch up sleeps after so long, milliseconds. */
const VAIN_MS = 300_000;

/**
 * The Durable Object class that runs a cluster node or a standalone database. Export it from your Worker, and bind it
 * as `QUORLITE` with SQLite storage. It takes its node ID from the request path (`/nodes/1/…`) and its configuration
 * from the Worker's `QUORLITE_*` variables.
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
  #node: ObjectNode | null = null;
  #closing: Promise<void> | null = null;
  #sleep: ReturnType<typeof setTimeout> | null = null;
  #startedAt = 0;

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
      const node = await this.#running(nodeOfPath(pathname));
      if (request.method === 'DELETE' && pathname === nodePath(ALONE)) {
        return await this.#delete(node, request);
      }
      return await node.fetch(request);
    } catch (error) {
      return problemResponse(asQuorliteError(error, 'not-applied'));
    }
  }

  /** For admins. */
  async #delete(node: ObjectNode, { url, headers }: Request): Promise<Response> {
    const answer = await node.fetch(new Request(`${url}/v1/whoami`, { headers }));
    if (!answer.ok) return answer;
    checkRight((await answer.json()) as Grant, 'admin');
    if (node.configured > 1) {
      throw new QuorliteError(
        'CONFLICT',
        'this Durable Object is a cluster member: remove it from the cluster instead',
      );
    }
    const { storage } = this.ctx;
    if (storage.deleteAll === undefined) {
      throw new QuorliteError('NOT_SUPPORTED', 'this storage cannot be deleted');
    }
    // Who asks meanwhile waits, and starts a node on the empty storage.
    await this.#close(node, async () => {
      await storage.deleteAlarm();
      await storage.deleteAll!();
    });
    return new Response(null, { status: 204 });
  }

  /** The platform's alarm handler. Restarts a node that was evicted or has a backup due. */
  async alarm(): Promise<void> {
    if (this.#storedNumber() !== null) await this.#running(null);
    if (this.#node !== null && !this.#maySleep(this.#node)) await this.#watch();
  }

  /** The node, started if need be; `named` is its number in the path. */
  async #running(named: number | null): Promise<ObjectNode> {
    if (this.#closing !== null) await this.#closing;
    return this.#node ?? this.#start(this.#numberOf(named));
  }

  /** An object that is a node already stays that node: alone it would go on without its cluster. */
  #numberOf(named: number | null): number {
    if (named !== null && named !== ALONE) return named;
    return this.#storedNumber() ?? named ?? 1;
  }

  #start(id: number): ObjectNode {
    this.#storeNumber(id);
    const node = this.openNode(id);
    this.#node = node;
    this.#startedAt = Date.now();
    if (node.configured > 1 && !node.naps) void this.#watch();
    else this.#sleepLater(node);
    // A node that stopped by itself, perhaps already, is started anew by whoever comes next.
    node.service.whenFailed?.(() => {
      if (this.#node === node) void this.#close(node);
    });
    return node;
  }

  /** Opens this object's node. `QuorliteObserver` overrides it. */
  protected openNode(id: number): ObjectNode {
    return openObjectNode({
      resolved: resolveObjectConfig(this.configure(id), id),
      storage: this.ctx.storage,
      namespace: this.env[BINDING] as ObjectNamespace | undefined,
    });
  }

  #watch(): Promise<void> {
    return this.ctx.storage.setAlarm(Date.now() + WATCHDOG_MS);
  }

  /**
   * Timers and connections keep an object awake: a node that no voter waits for stops when it has nothing to do, and
   * starts with the next request. Clients connect again when they have something to ask.
   */
  #sleepLater(node: ObjectNode): void {
    const ms = Math.max(node.lastUse + this.sleepMs - Date.now(), LOOK_MS);
    this.#sleep = setTimeout(() => {
      this.#sleep = null;
      if (!this.#maySleep(node)) void this.#watch();
      else if (this.#isIdle(node)) void this.#close(node, () => this.#wakeForBackup(node));
      else this.#sleepLater(node);
    }, ms);
  }

  /** A voter among others never does. */
  #maySleep(node: ObjectNode): boolean {
    return node.naps || node.service.status().members.length <= 1;
  }

  #isIdle(node: ObjectNode): boolean {
    const now = Date.now();
    if (node.uses > 0 || now - node.lastUse < this.sleepMs) return false;
    if (node.service.backups?.isReplaying) return false;
    const backup = node.service.backups?.status();
    if (!node.naps) return node.peers === 0 && !(backup?.copying && backup.problem === '');
    return node.caughtUp || now - this.#startedAt >= VAIN_MS;
  }

  /** A database that falls asleep with writes that no backup has is woken when one is due. */
  async #wakeForBackup({ service, naps }: ObjectNode): Promise<void> {
    const backup = service.backups?.status();
    if (backup === undefined || naps || backup.index >= service.status().index) return;
    const dueAt = backup.continuous || backup.problem ? 0 : Date.parse(backup.nextCopyAt ?? '');
    if (dueAt >= 0) await this.ctx.storage.setAlarm(Math.max(dueAt, Date.now() + WATCHDOG_MS));
  }

  /** Ends the node, then does `next`; the node after it starts when both are done. */
  #close(node: ObjectNode, next: () => Promise<void> = async () => {}): Promise<void> {
    if (this.#sleep !== null) clearTimeout(this.#sleep);
    this.#sleep = null;
    this.#node = null;
    const closing = node
      .shutdown()
      // It failed before, or fails again at the next start, which says why.
      .catch(() => {})
      .then(next);
    const over = (): void => {
      this.#closing = null;
    };
    this.#closing = closing.then(over, over);
    return closing;
  }

  /** An alarm comes without a path. */
  #storedNumber(): number | null {
    const { sql } = this.ctx.storage;
    const create = 'CREATE TABLE IF NOT EXISTS own_number (id INTEGER PRIMARY KEY, node INTEGER)';
    [...sql.exec(create)];
    const [row] = [...sql.exec('SELECT node FROM own_number')];
    return row === undefined ? null : numberOf(row['node']);
  }

  #storeNumber(id: number): void {
    if (this.#storedNumber() === id) return;
    this.ctx.storage.sql.exec('INSERT OR REPLACE INTO own_number (id, node) VALUES (1, ?)', id);
  }
}
