/** The Worker in front of the objects: requests go to the node that their path names, others to the first node. */
import { problemResponse } from '../../api/problem.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { configOfEnvironment } from './config.ts';
import {
  BINDING,
  nodeOfPath,
  nodePath,
  type ObjectNamespace,
  objectOf,
  type WorkerEnvironment,
} from './contract.ts';

/** The Worker handler that `createWorker` returns. */
export interface WorkerHandler {
  /** Forwards a request to a node. `env` must contain the `QUORLITE` binding; `context` is ignored. */
  fetch(request: Request, env: object, context?: unknown): Promise<Response>;
}

/**
 * Creates a Worker handler that routes requests to the nodes' Durable Objects. `/nodes/2/v1/query` goes to node 2. A
 * path without a node ID, such as `/v1/query`, goes to the node with the lowest ID that this Worker hosts.
 *
 * @example
 * export default createWorker();
 */
export function createWorker(): WorkerHandler {
  return {
    async fetch(request, env) {
      try {
        return await route(request, env as WorkerEnvironment);
      } catch (error) {
        return problemResponse(asQuorliteError(error));
      }
    },
  };
}

/** A node that is an object of a Worker. */
interface PlacedNode {
  readonly id: number;
  /** Name and port in its URL; '' when it has none. */
  readonly host: string;
}

/** Nodes by environment: it is the same object for all requests of an isolate. */
const known = new WeakMap<WorkerEnvironment, readonly PlacedNode[]>();

async function route(request: Request, env: WorkerEnvironment): Promise<Response> {
  const namespace = env[BINDING] as ObjectNamespace | undefined;
  if (namespace === undefined) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      `the binding ${BINDING} is missing: bind the class QuorliteNode to it (durable_objects in wrangler.jsonc)`,
    );
  }
  let nodes = known.get(env);
  if (nodes === undefined) known.set(env, (nodes = objectNodes(env)));
  const url = new URL(request.url);
  const here = nodesAt(nodes, url.host);
  const named = nodeOfPath(url.pathname);
  const id = named ?? here[0]?.id;
  if (id === undefined || here.every((node) => node.id !== id)) {
    throw new QuorliteError(
      'NOT_FOUND',
      `node ${id ?? 1} is not hosted by this Worker at ${url.host}`,
    );
  }
  if (named !== null) return objectOf(namespace, id).fetch(request);
  url.pathname = nodePath(id) + url.pathname;
  return objectOf(namespace, id).fetch(new Request(url, request));
}

/** Nodes that are objects, of this Worker or of others, ascending: those whose URL has a node's path. */
function objectNodes(env: WorkerEnvironment): PlacedNode[] {
  const { nodes } = configOfEnvironment(env);
  if (nodes === undefined) return [{ id: 1, host: '' }];
  return Object.entries(nodes)
    .filter(([id, url]) => URL.canParse(url) && new URL(url).pathname === nodePath(Number(id)))
    .map(([id, url]) => ({ id: Number(id), host: new URL(url).host }))
    .sort((a, b) => a.id - b.id);
}

/**
 * Those of this Worker: anybody could name others, which would found a second cluster. A Worker has more names than the
 * one in the configuration; under one of these all are its own, unless they are told apart by their names.
 */
function nodesAt(nodes: readonly PlacedNode[], host: string): readonly PlacedNode[] {
  const here = nodes.filter((node) => node.host === host);
  if (here.length > 0) return here;
  return nodes.every((node) => node.host === nodes[0]!.host) ? nodes : [];
}
