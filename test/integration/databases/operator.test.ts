/** What an operator does with a tenant's database: sets its limits, works beyond them, and finds it in reports. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { checkWrite } from '../../../src/api/access/guard/rights.ts';
import type { Client } from '../../../src/client/contract.ts';
import { DRIVER, type Driver } from '../../../src/client/driver.ts';
import { connect } from '../../../src/exports/index.ts';
import type { LogFields } from '../../../src/platform/logger.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { LIMIT_MINIMUMS } from '../../../src/wire/databases.ts';
import { UNTRUSTED_LIMITS } from '../../../src/wire/limit-presets.ts';
import { PageCommitWriter } from '../../../src/wire/page-commit-writer.ts';
import { SECRET } from '../../support/access.ts';
import { runHere } from '../../support/cli.ts';
import { collect, expectCode, join } from '../../support/conformance/client-support.ts';
import { replayAtLevel } from '../../support/old-log.ts';
import { testThreads } from '../../support/reader-threads.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import { startThreaded } from '../../support/threaded-node.ts';
import { ADD, withTenants } from './observers-kit.ts';

const ROWS = 30_000;
const SLOW = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300000) SELECT count(*) FROM n`;

let node: RunningNode;
let admin: Client;
const logged: [string, LogFields][] = [];

beforeAll(async () => {
  const write = (event: string, fields: LogFields = {}) => void logged.push([event, fields]);
  const log = { debug() {}, info: write, warn: write, error: write };
  node = await startThreaded(await testThreads(), { secretApi: SECRET, log, slowQueryMs: 1 });
  admin = connect(node.url, { token: SECRET });
});

afterAll(async () => {
  await admin.close();
  await node.shutdown();
});

async function http(method: string, path: string, body?: object): Promise<never> {
  const headers = { authorization: `Bearer ${SECRET}`, 'content-type': 'application/json' };
  const response = await fetch(node.url + path, { method, headers, body: JSON.stringify(body) });
  return (await response.json()) as never;
}

test('the client and the routes accept the preset wherever they accept limits', async () => {
  const limits = { preset: 'untrusted', readMs: 7 } as const;
  for (const name of ['later', 'patched']) await admin.databases.create(name);
  const results = [
    await admin.databases.create('created', { limits }),
    await admin.databases.fork('main', 'forked', { limits }),
    await admin.databases.setLimits('later', limits),
    await http('POST', '/v1/databases', { name: 'posted', limits }),
    await http('PATCH', '/v1/databases/patched', { limits }),
  ];
  for (const result of results) expect(result.limits).toEqual({ ...UNTRUSTED_LIMITS, readMs: 7 });
});

test("an import and a compaction exceed a tenant's limits, and its own token does not", async () => {
  const limits = { preset: 'untrusted', maxBytes: 262_144, readMs: 1 } as const;
  await admin.databases.create('acme', { limits });
  const acme = admin.database('acme');
  const rows = Array.from({ length: ROWS }, (_, i) => `(${i}, ${ROWS - 1 - i})`).join();
  // The last statement runs when the import is published, and exceeds `writeSteps`.
  const script = `CREATE TABLE t (id INTEGER PRIMARY KEY, other REFERENCES t);
    INSERT INTO t VALUES ${rows}; CREATE INDEX i ON t (other); UPDATE t SET other = (${SLOW}) * 0 WHERE id = 1;`;
  const { tables } = await acme.import(new TextEncoder().encode(script), { format: 'sql' });
  expect(tables).toMatchObject([{ name: 't', loaded: ROWS }]);

  const grant = {
    rights: ['write'],
    databases: ['acme'],
    limits: { writeSteps: 2 ** 53 - 1 },
  } as const;
  const { token } = await admin.tokens.create('tenant', grant);
  const tenant = connect(`${node.url}/databases/acme`, { token });
  await expectCode(tenant.query(SLOW), 'SQL_TIMEOUT');
  await expectCode(acme.query(SLOW), 'SQL_TIMEOUT');
  await expectCode(tenant.execute(`INSERT INTO t (other) ${SLOW}`), 'SQL_TIMEOUT');
  await expect(tenant.execute('CREATE TABLE big AS SELECT zeroblob(900000)')).rejects.toThrow(
    /maxBytes/,
  );
  const query = {
    sql: SLOW,
    params: undefined,
    consistency: 'stale',
    minIndex: 0,
    tables: false,
  } as const;
  const driver = (tenant as Client & { [DRIVER]: Driver })[DRIVER];
  const refusal = await new Promise((done) =>
    driver.query({ ...query, isUnlimited: true }, { signal: undefined, timeoutMs: 30_000 }, done),
  );
  expect(refusal).toMatchObject({ code: 'FORBIDDEN' });

  const more = 'CREATE TABLE many AS SELECT value FROM generate_series(1, 400000)';
  await admin.databases.setLimits('acme', { maxBytes: null, writeSteps: null });
  await acme.execute(more);
  await admin.databases.setLimits('acme', limits);
  await expectCode(tenant.execute('VACUUM'), 'SQL_TIMEOUT');
  await tenant.close();
  const report = await new Promise((done) => {
    const start = { vacuum: true, backup: false };
    const database = node.service.inside!.replica.stateMachine.databases.find('acme')!.database.id;
    node.service.compact!({ start, waitMs: 100_000, database }, (error, it) => done(error ?? it));
  });
  expect(report).toMatchObject({ state: 'done', error: '' });
}, 120_000);

test('an import exceeds maxBytes on all replicas, except in a log of level 4', async () => {
  const { cluster } = runningCluster('import');
  const db = cluster.connect([1, 2, 3]);
  await db.databases.create('a', { limits: { maxBytes: 262_144 } });
  // The rows fit, and their index does not.
  const rows = Array.from({ length: 200 }, (_, i) => `('${i}${'x'.repeat(900)}')`).join();
  const script = `CREATE TABLE t (v); CREATE INDEX i ON t (v); INSERT INTO t VALUES ${rows};`;
  await db.database('a').import(new TextEncoder().encode(script), { format: 'sql' });
  for (const level of [4, 5]) {
    const { machine, outcomes } = replayAtLevel(cluster.leader()!.service, level);
    machine.close();
    const codes = outcomes.flatMap((outcome) => (outcome.ok ? [] : outcome.error.code));
    expect(codes[0]).toBe(level === 4 ? 'TRANSACTION_TOO_LARGE' : undefined);
  }
  const big = 'CREATE TABLE big AS SELECT zeroblob(500000)';
  await expectCode(db.database('a').execute(big), 'TRANSACTION_TOO_LARGE');
  cluster.converge();
  const hashes = cluster.alive.map(({ service }) => service.databaseHash(1).hash);
  expect(new Set(hashes).size).toBe(1);
});

const SMALL = { maxBytes: 262_144 };
const encoded = (script: string) => new TextEncoder().encode(script);

test("a tenant and its device continue while an import's staging tables exceed maxBytes", async () => {
  const { db, alice, deviceOf, expectEqual } = await withTenants();
  await db.databases.setLimits('alice', SMALL);
  const device = await deviceOf('alice');
  const add = (bytes: number) => alice.execute(ADD, ['x'.repeat(bytes)]);
  // The import pauses before it is published.
  const driver = (alice as Client & { [DRIVER]: Driver })[DRIVER];
  const write = driver.write.bind(driver);
  let during: Promise<unknown> | undefined;
  let isPublishing = false;
  driver.write = (...args) => {
    if (!isPublishing) return write(...args);
    isPublishing = false;
    during = (async () => {
      await add(200_000);
      await expectCode(add(500_000), 'TRANSACTION_TOO_LARGE');
      await expectEqual(device, 'alice');
    })();
    during.finally(() => write(...args)).catch(() => {});
  };
  const script = `CREATE TABLE t (v); INSERT INTO t VALUES ${Array(60).fill(`('${'x'.repeat(10_000)}')`)};`;
  await alice.import(encoded(script), {
    format: 'sql',
    onProgress: ({ phase }) => void (isPublishing = phase === 'publishing' && !during),
  });
  expect(during).toBeDefined();
  await during;
  await expectCode(add(100_000), 'TRANSACTION_TOO_LARGE');
  await expectEqual(device, 'alice');
});

test('an import of pages exceeds maxBytes only with the admin right', async () => {
  const { cluster, db, alice, bobby, deviceOf, expectEqual } = await withTenants();
  await db.databases.setLimits('alice', SMALL);
  await bobby.execute(ADD, ['x'.repeat(600_000)]);
  const file = join(await collect(bobby.export()));
  const device = await deviceOf('alice');
  await alice.import(file, { pages: true, existing: 'replace' });
  expect(await alice.queryColumn('SELECT length(text) FROM notes')).toEqual([600_000]);
  await expectCode(alice.execute(ADD, ['x'.repeat(100_000)]), 'TRANSACTION_TOO_LARGE');
  await expectEqual(device, 'alice');
  cluster.converge();

  const part = (isUnlimited: boolean) =>
    new PageCommitWriter({ index: 1, pageCount: 1, hash: '' }, 1000, 2 ** 20, isUnlimited).takePart(
      0,
    );
  checkWrite({ rights: ['pages'] }, part(false));
  expect(() => checkWrite({ rights: ['pages'] }, part(true))).toThrow(/admin right/);
});

test.for([false, true])(
  "an import obeys the cluster's schemaSteps, and not the tenant's (pages: %s)",
  async (pages) => {
    const { db, alice, bobby, deviceOf, expectEqual } = await withTenants();
    const columns = Array.from({ length: 200 }, (_, i) => `c${i}`).join();
    await bobby.batch(
      Array.from({ length: 30 }, (_, i) => `CREATE TABLE t${i} (${columns})`).join(';'),
    );
    const file = join(await collect(bobby.export()));
    const { schemaSteps } = LIMIT_MINIMUMS;
    const load = () => alice.import(file, { pages, existing: 'replace' });
    await db.settings.set({ schemaSteps });
    await expect(load()).rejects.toThrow(/steps to load/);
    expect(await alice.queryColumn('SELECT name FROM sqlite_schema')).toEqual(['notes']);

    await db.settings.set({ schemaSteps: 0 });
    await db.databases.setLimits('alice', { schemaSteps });
    const device = await deviceOf('alice');
    await load();
    await expectEqual(device, 'alice');
    await expect(alice.execute(`CREATE TABLE more (${columns})`)).rejects.toThrow(/steps to load/);
  },
);

test('log lines and top name the database, until it is deleted', async () => {
  await admin.databases.create('named', { limits: { writeSteps: 1000 } });
  logged.length = 0;
  await expectCode(admin.database('named').execute(`CREATE TABLE t AS ${SLOW}`), 'SQL_TIMEOUT');
  for (const event of ['long write finished', 'slow query'])
    await expect
      .poll(() => logged.filter(([one]) => one === event).map(([, fields]) => fields['database']))
      .toContain('named');
  const { stdout } = await runHere([
    'top',
    node.url,
    '--token',
    SECRET,
    '--interval',
    '100',
    '--json',
  ]);
  expect(stdout).toContain('"database":"named"');
  await admin.databases.delete('named');
  expect(JSON.stringify(await http('GET', '/v1/slow-queries'))).not.toContain('named');
}, 60_000);

test("an import may exceed a tenant's schemaSteps, and a later CREATE TABLE may not", async () => {
  await admin.databases.create('sheets', { limits: { schemaSteps: 10 } });
  const sheets = admin.database('sheets');
  const script = `CREATE TABLE t (${Array.from({ length: 1500 }, (_, i) => `q${i}`)});`;
  await sheets.import(new TextEncoder().encode(script), { format: 'sql' });
  await expectCode(sheets.execute('CREATE TABLE u (a)'), 'TRANSACTION_TOO_LARGE');
});
