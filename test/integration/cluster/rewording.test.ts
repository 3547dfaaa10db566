/** Every entry point of a follower and of an observer returns the plain wording of a stored error. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { type GuardedCluster, startGuardedCluster, TOKEN } from '../../support/guarded-cluster.ts';

/** A statement that fails while it is applied, and the end of the message that callers see. */
const REFUSED = "SELECT load_extension('a')";
const INSERT = `INSERT INTO t ${REFUSED}`;
const SHOWN = 'load_extension() is not allowed: all nodes must run an identical SQL engine';

let cluster: GuardedCluster;
const nodes = new Map<string, RunningNode>();

beforeAll(async () => {
  cluster = await startGuardedCluster();
  await cluster.nodes[0]!.client.execute('CREATE TABLE t (a)');
  const { leader } = cluster.nodes[0]!.service.status();
  nodes.set('a follower', cluster.nodes.find(({ service }) => service.id !== leader)!);
  const observer = await startNode({
    observe: cluster.urls,
    token: TOKEN,
    secretApi: TOKEN,
    listen: '127.0.0.1:0',
    dataDir: join(cluster.directory, 'observer'),
    engine: engineUnderTest(),
    log: 'silent',
  });
  nodes.set('an observer', observer);
  await observer.client.ready();
});

afterAll(async () => {
  await nodes.get('an observer')?.shutdown();
  await cluster?.close();
});

async function checkClient(db: Client): Promise<void> {
  await expect(db.execute(INSERT)).rejects.toThrow(SHOWN);
  await expect(db.query(REFUSED)).rejects.toThrow(SHOWN);
  await expect(db.txn([{ sql: INSERT }])).rejects.toThrow(SHOWN);
  await expect(db.migrate([{ id: 1, name: 'a', sql: INSERT }])).rejects.toThrow(SHOWN);
  await expect(db.batch(INSERT, { atomic: false })).resolves.toMatchObject({
    results: [{ error: { message: SHOWN } }],
  });
  await expect(db.counter('').add(1)).rejects.toThrow('must be a string');
  await expect(db.counter('').get()).rejects.toThrow('must be a string');
  await expect(db.cache('c').get('', { consistency: 'stale' })).rejects.toThrow('must be a string');
  const tx = await db.begin();
  await expect(tx.execute(INSERT)).rejects.toThrow(SHOWN);
  await expect(tx.execute('COMMIT')).rejects.toThrow('COMMIT cannot be sent as SQL');
  // Replicas compare the digest of the failed statements, which has the stored wording.
  await tx.execute('INSERT INTO t VALUES (1)');
  await tx.commit();
}

async function post(node: string, path: string, body: unknown, headers = {}): Promise<string> {
  const response = await fetch(nodes.get(node)!.url + path, {
    method: 'POST',
    headers: { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
  return response.text();
}

describe.each(['a follower', 'an observer'])('%s', (node) => {
  test('embedded client', () => checkClient(nodes.get(node)!.client));

  test('WebSocket client', async () => {
    const db = connect(nodes.get(node)!.url, { token: TOKEN, followLeader: false });
    await checkClient(db).finally(() => db.close());
  });

  test.each([
    ['/v1/execute', { sql: INSERT }],
    ['/v1/batch', { sql: INSERT, atomic: false }],
    ['/v2/pipeline', { requests: [{ type: 'execute', stmt: { sql: INSERT } }, { type: 'close' }] }],
    ['/db/execute', [INSERT]],
  ])('POST %s', async (path, body) => {
    expect(await post(node, path, body)).toContain(SHOWN);
  });
});

test('the stored result of an idempotent retry', async () => {
  for (let attempt = 0; attempt < 2; attempt++) {
    const headers = { 'idempotency-key': 'once' };
    expect(await post('a follower', '/v1/execute', { sql: INSERT }, headers)).toContain(SHOWN);
  }
});

test('an import', async () => {
  const script = new TextEncoder().encode(`CREATE TABLE u (a);\nINSERT INTO u ${REFUSED};\n`);
  const { client } = nodes.get('a follower')!;
  await expect(client.import(script, { format: 'sql' })).rejects.toThrow(SHOWN);
});
