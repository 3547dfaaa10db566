/** A client inside a Worker: through the binding to its objects, without the network, or of a cluster elsewhere. */
import type { Client } from '../../client/contract.ts';
import { type ConnectOptions, connect as connectRemote } from '../../client/remote/lean-connect.ts';
import { webRuntime } from '../../client/remote/web-runtime.ts';
import { QuorliteError } from '../../wire/error.ts';
import {
  ALONE,
  type Fetcher,
  nodePath,
  type ObjectNamespace,
  type ObjectStub,
  objectOf,
} from './contract.ts';
import { databaseOf } from './databases.ts';

/** How to connect through a binding; all else is as for `connect` elsewhere. */
export interface WorkerConnectOptions extends ConnectOptions {
  /** A database of its own in the object with this name, made when it is first asked: one for each user, room or tenant. */
  readonly name?: string | undefined;
  /** Which of the objects answers; default 1. Any of them takes any call. */
  readonly node?: number | undefined;
}

/** An object without a secret answers to this machine's names alone; the name goes no further than the binding. */
const ORIGIN = 'http://localhost';

/**
 * A client of the objects behind a binding, of the one behind a stub, or of a cluster with these URLs.
 *
 * What a Worker opened for one request cannot be used by another, so each request makes a client of its own, which costs
 * nothing until it is used, and closes it. Throws `BAD_REQUEST` for a binding that is none.
 *
 * @example
 * const db = connect(env.QUORLITE, { name: user.id, token: env.QUORLITE_SECRET_API });
 * const rows = await db.query('SELECT * FROM users');
 * ctx.waitUntil(db.close());
 */
export function connect(
  target: ObjectNamespace | ObjectStub | string | readonly string[],
  options: WorkerConnectOptions = {},
): Client {
  const { node = 1, name, ...rest } = options;
  if (typeof target === 'string' || isList(target)) return connectRemote(target, rest);
  const alone = name !== undefined || isStub(target);
  const find = finder(target, node, name);
  // A stub stays broken once its object has ended in a request; a new one reaches the object that follows.
  const fetchThere = (input: string | URL | Request, init?: RequestInit): Promise<Response> =>
    find().fetch(input instanceof URL ? input.href : input, init);
  const runtime = webRuntime({ webSocket: undefined, token: rest.token, fetch: fetchThere });
  return connectRemote(ORIGIN + nodePath(alone ? ALONE : node), {
    ...rest,
    followLeader: false,
    runtime,
  });
}

/** Gives the object that a client asks. */
function finder(
  target: ObjectNamespace | ObjectStub,
  node: number,
  name: string | undefined,
): () => Fetcher {
  if (isStub(target)) return () => target;
  if (typeof target?.idFromName !== 'function') {
    throw new QuorliteError(
      'BAD_REQUEST',
      'connect wants the binding to the objects, a stub of one, or URLs',
    );
  }
  if (name === undefined) return () => objectOf(target, node);
  databaseOf(target, name);
  return () => databaseOf(target, name);
}

/** Any property of a stub may be called, as if its object had it; an id is none. */
function isStub(target: ObjectNamespace | ObjectStub): target is ObjectStub {
  return typeof (target as Partial<ObjectStub> | undefined)?.id === 'object';
}

function isList(
  target: ObjectNamespace | ObjectStub | readonly string[],
): target is readonly string[] {
  return Array.isArray(target);
}
