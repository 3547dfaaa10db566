/** A value of 10 MiB passes through every interface of a node on a server, with the default settings. */

import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { type Client, connect, type RunningNode, startNode } from '../../../src/exports/index.ts';
import { writeOldDirectory } from '../../support/old-log.ts';
import { testThreads } from '../../support/reader-threads.ts';
import { startThreaded } from '../../support/threaded-node.ts';

const MIB = 2 ** 20;
const BLOB = randomBytes(10 * MIB);
const INSERT = 'INSERT INTO t (v) VALUES (?)';
const SELECT = 'SELECT v FROM t';

/** Keeps the value out of a failure's report. */
function digest(value: unknown): string {
  return createHash('sha1')
    .update(value as Uint8Array)
    .digest('hex');
}

describe('a new cluster', () => {
  let node: RunningNode;
  let remote: Client;

  beforeAll(async () => {
    node = await startThreaded(await testThreads());
    remote = connect(node.url);
    await remote.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)');
  });
  afterAll(async () => {
    await remote.close();
    await node.shutdown();
  });

  // biome-ignore lint/suspicious/noExplicitAny: responses of several protocols
  async function post(path: string, body: object): Promise<any> {
    const headers = { 'content-type': 'application/json' };
    const init = { method: 'POST', headers, body: JSON.stringify(body) };
    return (await fetch(node.url + path, init)).json();
  }

  async function hrana(stmt: object) {
    const { results } = await post('/v3/pipeline', { requests: [{ type: 'execute', stmt }] });
    return results[0].response.result;
  }

  const ways: { readonly [name: string]: () => Promise<unknown> } = {
    async embedded() {
      await node.client.execute(INSERT, [BLOB]);
      return node.client.queryValue(SELECT);
    },
    async WebSocket() {
      await remote.execute(INSERT, [BLOB]);
      for await (const row of remote.stream(SELECT)) return row['v'];
      return null;
    },
    async 'an interactive transaction'() {
      const tx = await remote.begin();
      await tx.execute(INSERT, [BLOB]);
      await tx.commit();
      return remote.queryValue(SELECT);
    },
    async HTTP() {
      await post('/v1/execute', { sql: INSERT, params: [{ $blob: BLOB.toString('base64') }] });
      const { rows } = await post('/v1/query', { sql: SELECT });
      return Buffer.from((Object.values(rows[0])[0] as { $blob: string }).$blob, 'base64');
    },
    async Hrana() {
      await hrana({ sql: INSERT, args: [{ type: 'blob', base64: BLOB.toString('base64') }] });
      return Buffer.from((await hrana({ sql: SELECT })).rows[0][0].base64, 'base64');
    },
    async rqlite() {
      await post('/db/execute', [[INSERT, `x'${BLOB.toString('hex')}'`]]);
      return Buffer.from((await post('/db/query', [SELECT])).results[0].values[0][0], 'base64');
    },
  };

  test.each(Object.entries(ways))('%s writes and reads the value', async (_, way) => {
    await remote.execute('DELETE FROM t');
    expect(digest(await way())).toBe(digest(BLOB));
  });

  test.each([
    ['sqlite', BLOB],
    ['sql', BLOB],
    ['csv', BLOB.toString('hex', 0, 5 * MIB).replace('', 'x')],
  ] as const)('it survives an export as %s and its import', async (format, value) => {
    await remote.txn([{ sql: 'DELETE FROM t' }, { sql: INSERT, params: [value] }]);
    const chunks: Uint8Array[] = [];
    for await (const chunk of remote.export({ format, tables: ['t'] })) chunks.push(chunk);
    await remote.execute('DELETE FROM t');
    const table = format === 'csv' ? { table: 't' } : {};
    await remote.import(Buffer.concat(chunks), { format, existing: 'append', ...table });
    expect(digest(await remote.queryValue(SELECT))).toBe(digest(value));
  });
});

test.each([
  [{}, 12 * MIB],
  [{ valueBytes: MIB }, MIB],
])(
  'a cluster of an earlier release with the settings %j gets valueBytes %i',
  async (patch, expected) => {
    const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-values-'));
    onTestFinished(() => rmSync(dataDir, { recursive: true }));
    const settings = { op: 'settings', patch: { resultRows: 5, ...patch } } as const;
    await writeOldDirectory(dataDir, { level: 2, commands: [settings] });
    const { client, service, shutdown } = await startNode({ dataDir, log: 'silent' });
    await expect
      .poll(() => service.status().features?.level, { timeout: 20_000 })
      .toBeGreaterThan(2);
    expect(await client.settings.get()).toMatchObject({ resultRows: 5, valueBytes: expected });
    await shutdown();
  },
);
