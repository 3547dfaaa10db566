/** Rotation of `secretRaft` in a cluster of embedded nodes, whose TLS certificates are derived from it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { resolveTls } from '../../../src/config/tls.ts';
import { connect, startNode } from '../../../src/exports/index.ts';
import { silentLogger } from '../../../src/platform/logger.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { deriveAuthority } from '../../../src/runtime/tls/authority.ts';
import { openTls } from '../../../src/runtime/tls/tls.ts';
import { freePorts } from '../../support/process-cluster.ts';

const OLD = 'the-old-secret-of-the-nodes-in-this-test';
const NEW = 'the-new-secret-of-the-nodes-in-this-test';
const API = 'the-api-secret-of-this-test';
const IDS = [1, 2, 3];
const ADDED = { secretRaft: OLD, secretRaftAlternate: NEW };
const SWAPPED = { secretRaft: NEW, secretRaftAlternate: OLD };
const REMOVED = { secretRaft: NEW };

type Secrets = typeof ADDED | typeof REMOVED;

async function startCluster() {
  const dir = mkdtempSync(join(tmpdir(), 'quorlite-rotation-'));
  const urls = (await freePorts(3)).map((port) => `https://127.0.0.1:${port}`);
  const nodes = new Map<number, RunningNode>();
  const events: string[] = [];
  const record = (event: string): void => void events.push(event);
  const log = { ...silentLogger, info: record, warn: record };
  function configOf(id: number, secrets: Secrets) {
    const members = Object.fromEntries(IDS.map((one) => [one, urls[one - 1]!]));
    const own = { id, nodes: members, dataDir: join(dir, `${id}`), log, secretApi: API };
    return { ...own, ...secrets, tls: 'auto', sync: 'os' } as const;
  }
  async function start(id: number, secrets: Secrets): Promise<void> {
    nodes.set(id, await startNode(configOf(id, secrets)));
    await nodes.get(id)!.client.ready({ timeoutMs: 30_000 });
  }
  onTestFinished(async () => {
    await Promise.all([...nodes.values()].map((node) => node.shutdown()));
    rmSync(dir, { recursive: true });
  });
  await Promise.all(IDS.map((id) => start(id, { secretRaft: OLD })));
  const node = (id: number): RunningNode => nodes.get(id)!;
  await node(1).client.execute('CREATE TABLE t (a)');
  const reachable = (id: number): number[] =>
    node(id)
      .service.status()
      .members.flatMap((member) => (member.reachable ? [member.id] : []));
  await expect.poll(() => IDS.map(reachable)).toEqual([IDS, IDS, IDS]);
  const reload = (id: number, secrets: Secrets) => node(id).reload(configOf(id, secrets));
  return { urls, events, node, start, reload, reachable };
}

/** A `fetch` that trusts the CAs of these secrets. */
async function fetchWith(secret: string, secretAlternate?: string): Promise<typeof fetch> {
  return (await openTls(resolveTls({ auto: true, secret, secretAlternate }))).fetch;
}

test('reloads keep every connection, transaction and ticket, until the old secret is removed', async () => {
  const { urls, events, node, reload } = await startCluster();
  const follower = IDS.find((id) => id !== node(1).service.status().leader)!;
  const transaction = await node(follower).client.begin();
  const both = await fetchWith(OLD, NEW);
  const headers = { authorization: `Bearer ${API}`, 'content-type': 'application/json' };
  const issued = await both(`${urls[0]}/v1/tokens/sse`, { method: 'POST', headers, body: '{}' });
  const { token } = (await issued.json()) as { token: string };
  async function listen(): Promise<number> {
    const url = `${urls[1]}/v1/topics/news/events?access_token=${token}`;
    return (await both(url, { method: 'HEAD' })).status;
  }
  events.length = 0;

  for (const secrets of [ADDED, SWAPPED, REMOVED]) {
    expect(await listen()).toBe(200);
    for (const id of IDS) {
      expect((await reload(id, secrets)).needRestart).toEqual([]);
      await transaction.execute('INSERT INTO t VALUES (1)');
    }
  }
  await transaction.commit();
  for (const id of IDS) expect(await node(id).client.queryValue('SELECT count(*) FROM t')).toBe(9);
  expect(events.filter((event) => /^(peer|connection) /.test(event))).toEqual([]);

  expect(await listen()).toBe(401);
  expect((await (await fetchWith(NEW))(`${urls[0]}/readyz`)).status).toBe(200);
  await expect((await fetchWith(OLD))(`${urls[0]}/readyz`)).rejects.toThrow(/certificate/);
});

test('a node that has only the old secret is disconnected when the others remove it', async () => {
  const { node, reload, reachable } = await startCluster();
  for (const secrets of [ADDED, SWAPPED]) for (const id of [1, 2]) await reload(id, secrets);
  await node(3).client.execute('INSERT INTO t VALUES (1)');
  for (const id of [1, 2]) await reload(id, REMOVED);
  expect([reachable(1), reachable(2)]).toEqual([
    [1, 2],
    [1, 2],
  ]);
  await node(1).client.execute('INSERT INTO t VALUES (2)');
  await reload(3, REMOVED);
  expect(await node(3).client.queryColumn('SELECT a FROM t', [], { timeoutMs: 30_000 })).toEqual([
    1, 2,
  ]);
});

/** What the CLI, a proxy or a driver derives from a node's configuration. `ClientTls` omits it. */
function tlsOf(secret: string, secretAlternate: string): object {
  return { auto: true, secret, secretAlternate };
}

test('rolling restarts fail no request of a client', async () => {
  const { urls, node, start } = await startCluster();
  const db = connect(urls, { token: API, tls: tlsOf(OLD, NEW) });
  onTestFinished(() => db.close());
  for (const secrets of [ADDED, SWAPPED, REMOVED]) {
    for (const id of IDS) {
      const restarted = node(id)
        .shutdown()
        .then(() => start(id, secrets));
      await Promise.all([restarted, db.execute('INSERT INTO t VALUES (1)')]);
    }
  }
  expect(await db.queryValue('SELECT count(*) FROM t')).toBe(9);
});

test('a client certificate from the old secret stops working on an open connection', async () => {
  const tls = { auto: true, clients: 'app', ca: (await deriveAuthority(API)).certificate };
  const config = { storage: 'memory', log: silentLogger, listen: '127.0.0.1:0', tls } as const;
  const node = await startNode({ ...config, ...ADDED });
  onTestFinished(() => node.shutdown());
  function client(secret: string, secretAlternate: string) {
    const db = connect(node.url, { tls: tlsOf(secret, secretAlternate) });
    onTestFinished(() => db.close());
    return db;
  }
  const [before, after] = [client(OLD, NEW), client(NEW, OLD)];
  for (const db of [before, after]) await db.query('SELECT 1');
  await node.reload({ ...config, ...REMOVED });
  await expect(before.query('SELECT 1', [], { timeoutMs: 2000 })).rejects.toThrow();
  await after.query('SELECT 1');
});

test('a reload neither removes secretRaft, nor accepts an alternate without it', async () => {
  const config = { storage: 'memory', log: silentLogger } as const;
  const node = await startNode({ ...config, secretRaft: OLD });
  onTestFinished(() => node.shutdown());
  expect(await node.reload(config)).toEqual({ applied: [], needRestart: ['secretRaft'] });
  const alone = node.reload({ ...config, secretRaftAlternate: NEW });
  await expect(alone).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});
