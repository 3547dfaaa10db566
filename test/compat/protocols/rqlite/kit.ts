/** Three processes with a secret, and requests as clients of rqlite send them. */
import { eventually, type NodeProcess, ProcessCluster } from '../../../support/process-cluster.ts';

/** The API secret. */
export const SECRET = 'the-secret-of-this-suite';

export async function startCluster(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(3, [
    '--secret-api',
    SECRET,
    '--secret-raft',
    'another secret, for Raft',
  ]);
  await cluster.start();
  return cluster;
}

/** The header that carries a token as a password. */
export function basic(token: string): { authorization: string } {
  return { authorization: `Basic ${btoa(`ann:${token}`)}` };
}

/** Sends a GET, or a POST of `body`. Strings and bytes are sent unchanged. */
export function ask(url: string, body?: unknown, init: RequestInit = {}): Promise<Response> {
  const isRaw = typeof body === 'string' || body instanceof ArrayBuffer;
  return fetch(url, {
    method: body === undefined ? 'GET' : 'POST',
    body: isRaw ? body : JSON.stringify(body),
    redirect: 'manual',
    ...init,
    headers: { 'content-type': 'application/json', ...basic(SECRET), ...init.headers },
  });
}

export async function newToken(url: string, name: string, grant: object): Promise<string> {
  const headers = { authorization: `Bearer ${SECRET}` };
  const response = await ask(`${url}/v1/tokens`, { name, ...grant }, { headers });
  if (!response.ok) throw new Error(await response.text());
  return ((await response.json()) as { token: string }).token;
}

/**
 * Waits until all running nodes agree on a leader among them, and returns them with the leader
 * first.
 */
export function leaderFirst({ nodes }: ProcessCluster): Promise<NodeProcess[]> {
  return eventually(async () => {
    const running = nodes.filter((node) => node.running);
    const named = await Promise.all(
      running.map(async ({ url }) => (await ask(`${url}/status?key=store.leader.node_id`)).json()),
    );
    const leader = running.find(({ id }) => named.every((one) => one === String(id)));
    return leader && [leader, ...running.filter((node) => node !== leader)];
  });
}
