/** `startNode` in an application's own Durable Object, which controls routing and shutdown. */
import type { Client } from '../../client/contract.ts';
import { createEmbeddedClient } from '../../client/embedded.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { OnApplied } from '../../node/contract.ts';
import { onAppliedOf } from '../../node/observers/on-applied.ts';
import { QuorliteError } from '../../util/error.ts';
import { resolveObjectConfig } from './config.ts';
import {
  nodeOfPath,
  nodePath,
  type ObjectContext,
  type ObjectNamespace,
  type ObjectStorage,
} from './contract.ts';
import { openObjectNode } from './object-node.ts';
import type { ObjectNode } from './object-server.ts';

/** The `storage` option of `startNode` in a Durable Object. Create it with `durableObject`. */
export interface DurableObjectStorage {
  /** The storage backend. */
  readonly kind: 'durableObject';
  /** The Durable Object's state. */
  readonly ctx: ObjectContext;
  /** The binding through which the node reaches other nodes in the same Worker. */
  readonly binding: ObjectNamespace | undefined;
}

/**
 * Stores a node's data in the SQLite storage of the Durable Object that `ctx` belongs to. Pass the `binding` of the
 * object's class if the cluster has other nodes in the same Worker; they reach each other through it.
 *
 * @example
 * const node = await startNode({ storage: durableObject(ctx) });
 */
export function durableObject(ctx: ObjectContext, binding?: ObjectNamespace): DurableObjectStorage {
  return { kind: 'durableObject', ctx, binding };
}

/** Options of `startNode` in a Durable Object: those of `NodeConfig` without ports, directories and `sync`. */
export interface WorkerNodeConfig
  extends Omit<NodeConfig, 'id' | 'storage' | 'listen' | 'listenRaft' | 'dataDir' | 'sync'> {
  /** The object's storage, from `durableObject(ctx)`. */
  readonly storage: DurableObjectStorage;
  /** This node's ID in `nodes`. Default: 1. */
  readonly id?: number | undefined;
}

/** A node that runs in your own Durable Object, as returned by `startNode`. */
export interface WorkerNode {
  /** The node's ID in `nodes`. */
  readonly id: number;
  /** An embedded client, which calls this node without a network round trip. */
  readonly client: Client;
  /**
   * Calls `listener` after this node has applied writes, from any client. Writes in quick succession are coalesced into
   * one call. With `tables`, the listener is called only if one of those tables may have changed. Exceptions from the
   * listener are logged.
   *
   * Returns a function that removes the listener. Throws `BAD_REQUEST` for invalid arguments.
   *
   * @example
   * node.onApplied(() => ctx.getWebSockets().forEach((socket) => socket.send('news')), ['messages']);
   */
  readonly onApplied: OnApplied;
  /** Handles HTTP API requests and the WebSockets of clients and other nodes, at the root or under `/nodes/<id>`. */
  fetch(request: Request): Promise<Response>;
  /** Stops the node. An object cannot hibernate while its node is running. It is safe to call more than once. */
  shutdown(): Promise<void>;
}

/** Storages in use. A second node on the same rows would corrupt the data. */
const taken = new WeakSet<ObjectStorage>();

/**
 * Starts a node in your own Durable Object. Resolves when the node has recovered its storage.
 *
 * Rejects with `CORRUPT`, `STORAGE_FAILED` or `CONFIG_INVALID`; the last also if the object already runs a node.
 *
 * @example
 * const node = await startNode({ storage: durableObject(ctx) });
 * await node.client.execute('CREATE TABLE IF NOT EXISTS t (a)');
 */
export async function startNode(config: WorkerNodeConfig): Promise<WorkerNode> {
  const { storage: object, id = 1, ...rest } = config;
  const { storage } = object.ctx;
  if (taken.has(storage)) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      'the storage of this Durable Object is in use by another node',
      {
        hint: 'start one node per object and reuse it, or await its shutdown() before starting another',
      },
    );
  }
  const resolved = resolveObjectConfig(rest, id);
  const node = openObjectNode({ resolved, storage, namespace: object.binding });
  taken.add(storage);
  const client = createEmbeddedClient(node.service, { platform: node.platform });
  let stopped: Promise<void> | null = null;
  async function stop(): Promise<void> {
    // Closing the client first releases its locks immediately.
    await client.close();
    await node.shutdown();
  }
  return {
    id,
    client,
    onApplied: onAppliedOf(node.service),
    fetch: (request) => fetchBelow(node, id, request),
    shutdown: () => {
      stopped ??= stop().finally(() => taken.delete(storage));
      return stopped;
    },
  };
}

/** Adds the node's path prefix if the request lacks it. */
async function fetchBelow(node: ObjectNode, id: number, request: Request): Promise<Response> {
  const url = new URL(request.url);
  if (nodeOfPath(url.pathname) !== null) return await node.fetch(request);
  url.pathname = nodePath(id) + url.pathname;
  return await node.fetch(new Request(url, request));
}
