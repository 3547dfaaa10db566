/** Shared helpers for the access control tests. */
import { NodeGate } from '../../src/api/access/authentication.ts';
import type { Client } from '../../src/client/contract.ts';
import type { TokenOptions } from '../../src/client/modules/tokens.ts';
import { DEFAULT_LIMITS } from '../../src/config/limits.ts';
import { type RunningCluster, runningCluster } from './running-cluster.ts';
import type { ServedClusterOptions } from './virtual-clients.ts';
import type { VirtualMember } from './virtual-cluster.ts';

/** The API secret of every cluster in these tests. */
export const SECRET = 'the-secret-of-these-tests';

/** `OK`, or the code of the error. */
export function codeOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'OK',
    (error) => error.code ?? String(error),
  );
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

export async function first<T>(items: AsyncIterable<T>): Promise<T> {
  for await (const item of items) return item;
  throw new Error('nothing came');
}

/** A virtual cluster that requires tokens. */
export interface Secured extends RunningCluster {
  readonly admin: Client;
  /**
   * Creates a token and a client that uses it. With `node`, the client connects only to that node.
   */
  holder(name: string, what: TokenOptions, node?: number): Promise<Client>;
}

export async function secured(
  seed: string,
  schema = 'CREATE TABLE t (a)',
  options: ServedClusterOptions = {},
): Promise<Secured> {
  const running = runningCluster(seed, { ...options, token: SECRET });
  const admin = running.cluster.connect([1, 2, 3], { token: SECRET });
  await admin.batch(schema, { atomic: true });
  return {
    ...running,
    admin,
    async holder(name, what, node) {
      const { token } = await admin.tokens.create(name, what);
      return running.cluster.connect(node ? [node] : [1, 2, 3], { token, followLeader: !node });
    },
  };
}

/** Creates a separate gate for a member. */
export function gateAt({ service, process: { platform } }: VirtualMember): NodeGate {
  return new NodeGate({ service, platform, limits: DEFAULT_LIMITS, secret: SECRET });
}

/**
 * Sends a request with a token. With a body it is a POST, unless `route` begins with a method. Repeats it while the node
 * cannot verify the token, which happens if a busy machine delays the node for two seconds.
 */
export async function ask(
  url: string,
  token: string | null,
  route: string,
  body?: unknown,
  more: object = {},
): Promise<Response> {
  const [path, method = body === undefined ? 'GET' : 'POST'] = route.split(' ').reverse();
  const headers = {
    'content-type': 'application/json',
    ...(token && { authorization: `Bearer ${token}` }),
    ...more,
  };
  for (;;) {
    const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
    if (response.status !== 503) return response;
    if (!(await response.clone().text()).includes('whether the token was revoked')) return response;
  }
}

/** Requests a ticket for event streams. */
export async function ticketOf(url: string, token: string): Promise<string> {
  const response = await ask(url, token, 'POST /v1/tokens/sse');
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()).token;
}

/** The HTTP status of a live query that is opened with a ticket. */
export async function liveStatus(url: string, ticket: string): Promise<number> {
  const response = await fetch(`${url}/v1/live?sql=SELECT+1&access_token=${ticket}`);
  await response.body?.cancel();
  return response.status;
}

/** A query that returns rows forever. */
export const ENDLESS =
  'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i, zeroblob(9000) FROM n';

/** Runs a statement in an interactive transaction. */
export async function inTransaction(db: Client, sql: string): Promise<void> {
  const transaction = await db.begin({ mode: 'immediate' });
  try {
    await transaction.execute(sql);
    await transaction.commit();
  } finally {
    await transaction.rollback();
  }
}
