/** The public interface of a node on a server runtime. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { Client, SharingDefinition } from '../../client/contract.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { Reloaded } from '../../config/reload.ts';
import type { OnApplied } from '../../node/contract.ts';
import type { Observing } from '../../observer/observing.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { PublicService } from '../public-service.ts';
import type { BunWebSockets, UpgradeRequest, UpgradeSocket } from './driver.ts';

export type { OfflineNode } from '../../features/devices/offline/contract.ts';

/** Options of `startNode` on Node.js, Deno and Bun: the node's configuration, and how it is shared. */
export interface StartOptions extends NodeConfig {
  /**
   * Shares one node between all calls in this process that set `reuse` and have the same `dataDir`. Use it where a
   * module is evaluated more than once, as with hot reloading. Default: the value of `multiProcess`.
   *
   * Each call returns its own reference with its own `client`. The node stops when all references have been shut down.
   * A call with different options or from another version of Quorlite rejects with `CONFIG_INVALID`.
   *
   * Under `bun --hot`, the first call after a reload ends the listeners, subscriptions, locks, `lead` jobs and open
   * transactions of the references from before it.
   *
   * @example
   * export const { client } = await startNode({ dataDir: './data', reuse: true });
   */
  readonly reuse?: boolean | undefined;
  /**
   * Lets several processes or threads on one machine use the same `dataDir`, such as a server, a seed script and tests.
   * The first runs the node. The others are its clients, and one of them takes over when it exits. Set it in all of them.
   * Default: `false`.
   *
   * Use the database through `client`. `onApplied`, `fetch`, `handleUpgrade`, `reload`, `reloadFrom` and the methods of
   * `service` throw `NOT_SUPPORTED`.
   *
   * @example
   * export const { client } = await startNode({ dataDir: './data', multiProcess: true });
   */
  readonly multiProcess?: boolean | undefined;
  /**
   * With `observe`: writes run on this device and are queued for the cluster, so that they work without a connection.
   * The node then also has `sync` and `online`. Default: `false`.
   */
  readonly offline?: boolean | undefined;
  /**
   * With `offline`: the device holds only the groups of the user in `token`, and writes with `act`. The database needs a
   * definition from `share`. If the device omits groups because of its limits, queries that could lack their rows fail. With
   * `'partial'`, they return the rows that the device has. Default: `false`.
   */
  readonly shared?: boolean | 'partial' | undefined;
  /**
   * With `observe`: the id of the signed-in user, which is the `sub` of their JWTs. Stored rows are hidden until the user is
   * known, so set this to start offline if a `token` function needs a connection, or returns changing tokens that are not
   * JWTs. Default: the `sub` of the first token, or else that token itself.
   */
  readonly user?: string | undefined;
}

/** A node that runs in this process, as returned by `startNode` on Node.js, Deno and Bun. */
export interface RunningNode<S extends SharingDefinition = SharingDefinition> {
  /** The node's ID in `nodes`; 0 for an observer. */
  readonly id: number;
  /** The URL at which the node can be reached, or '' if it has none. */
  readonly url: string;
  /** An embedded client, which calls this node without a network round trip. */
  readonly client: Client<S>;
  /** The low-level interface of the node, which `client` is built on. Applications rarely need it. */
  readonly service: PublicService;
  /**
   * Calls `listener` after this node has applied writes, from any client. Writes in quick succession are coalesced into
   * one call. With `tables`, the listener is called only if one of those tables may have changed. Exceptions from the
   * listener are logged.
   *
   * Returns a function that removes the listener. Throws `BAD_REQUEST` for invalid arguments.
   *
   * @example
   * const stop = node.onApplied(() => show(), ['orders']);
   */
  readonly onApplied: OnApplied;
  /** The interface specific to an observer (read replica), or null if the node is a cluster member. */
  readonly observing: Observing | null;
  /**
   * Handles a request to the HTTP API, so that you can mount the node in your own server, at the root or under a path.
   * Requests may include that path if the node's URL (in `nodes` or `advertise`) ends with it, or have it stripped.
   * On Deno and Bun, this method also handles WebSocket upgrades. Without `secretApi`, every request gets `FORBIDDEN`.
   *
   * Pass the second argument of your server's handler as `server`. It identifies the connection, to which
   * `limits.maxClientReads` applies. Bun also needs it for upgrades, together with `node.websocket`.
   *
   * @example
   * const node = await startNode({ advertise: 'http://127.0.0.1:3000/db', secretApi: 'env:QUORLITE_SECRET_API' });
   * app.all('/db/*', (c) => node.fetch(c.req.raw, c.env));
   *
   * @example
   * Bun.serve({ fetch: (request, server) => node.fetch(request, server), websocket: node.websocket });
   */
  fetch(request: Request, server?: unknown): Response | Promise<Response>;
  /**
   * The WebSocket handlers to pass to `Bun.serve`. Undefined on other runtimes; the type omits that to satisfy Bun's
   * types.
   */
  readonly websocket: BunWebSockets;
  /**
   * Handles a WebSocket upgrade of your own `http.Server` on Node.js, under the path of the node's URL. It accepts
   * clients, and other nodes unless `listenRaft` gives them a separate port. Like `fetch`, it needs `secretApi`.
   *
   * Returns false and leaves the socket untouched if the path does not belong to the node. Throws `NOT_SUPPORTED` on
   * Deno and Bun, where `fetch` handles upgrades.
   *
   * @example
   * server.on('upgrade', (request, socket, head) => {
   *   if (!node.handleUpgrade(request, socket, head)) socket.destroy();
   * });
   */
  handleUpgrade(request: UpgradeRequest, socket: UpgradeSocket, head: Uint8Array): boolean;
  /**
   * Resolves when the node has stopped, and never rejects. The value is null after `shutdown`. It is a `STORAGE_FAILED`
   * error, with the reason as its `cause`, if the node stopped because its disk failed or an invariant was violated.
   *
   * A failed node responds to every request with an error until `shutdown` closes its port and releases its data
   * directory. After that you can start it again. With `multiProcess`, it releases both by itself.
   *
   * @example
   * const error = await node.stopped;
   * if (error !== null) await node.shutdown();
   */
  readonly stopped: Promise<QuorliteError | null>;
  /**
   * Applies the reloadable keys of a complete configuration, given in the same form as for `startNode`. Without an
   * argument, it reads the configuration from the `reloadFrom` callback. Resolves with the keys that were applied and
   * the keys that need a restart. Rejects with `CONFIG_INVALID`, in which case nothing has changed.
   *
   * @example
   * const { applied, needRestart } = await node.reload({ ...config, slowQueryMs: 200 });
   */
  reload(config?: NodeConfig): Promise<Reloaded>;
  /** Sets the callback from which `reload()` and `quorlite config reload` read the configuration. */
  reloadFrom(read: () => NodeConfig | Promise<NodeConfig>): void;
  /**
   * Stops the node gracefully: transfers leadership, drains requests, flushes storage and closes the port. It is safe
   * to call more than once. With `reuse`, it closes this reference's client and listeners, and only the last reference
   * stops the node.
   */
  shutdown(): Promise<void>;
  /** Calls `shutdown`, for `await using node = await startNode()`. */
  [Symbol.asyncDispose](): Promise<void>;
}
