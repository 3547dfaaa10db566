/** Data of earlier releases gives the same results after SQLite has changed, without an operator. */
import { cpSync, readFileSync, renameSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { loadPreviousEngine } from '../../../wasm/load/previous-node.ts';
import { runHere } from '../../support/cli.ts';
import { CURRENT_VERSION } from '../../support/engine-builds.ts';
import { Site } from '../../support/restores.ts';
import { unpackForTest } from '../../support/stored-archives.ts';
import { loadUnpatchedEngine } from '../../support/unpatched-engine.ts';
import { OPENED_AT, shiftClock } from './clock.ts';

const DAY = "date(due, 'start of day')";

/** The ids of the clusters that wrote the two backups. */
interface Clusters {
  readonly backup: string;
  readonly unique: string;
}

/** A site with the data that release 0.5 wrote on SQLite 3.54. The README of `stored` describes it. */
function storedSite(): [Site, Clusters] {
  const [folder, clusters] = unpackForTest<Clusters>('4ece1772-engine-change');
  const site = new Site();
  cpSync(folder, site.folder, { recursive: true });
  onTestFinished(shiftClock(OPENED_AT));
  return [site, clusters];
}

async function whenSwitched(db: Client): Promise<void> {
  await expect.poll(() => db.queryValue('SELECT sqlite_version()')).toBe(CURRENT_VERSION);
}

async function expectRebuilt(db: Client): Promise<void> {
  expect(await db.queryValue('PRAGMA integrity_check')).toBe('ok');
  const found = `SELECT id, stored FROM bills INDEXED BY by_expression WHERE ${DAY} = '2023-03-03'`;
  // The stored column is computed again, because an index uses a generated column of its table.
  expect(await db.query(found)).toEqual([{ id: 2, stored: '2023-03-03' }]);
}

async function expectOldValues(db: Client): Promise<void> {
  const versions = 'SELECT version, count(*) AS n FROM apps NOT INDEXED GROUP BY 1';
  expect(await db.query(versions)).toEqual([{ version: '1.10', n: 2502 }]);
  expect(await db.queryValue('SELECT price FROM keyed')).toBe('0.00');
  expect(await db.queryValue('SELECT count(*) FROM audit')).toBe(0);
}

test('the switch keeps values and rebuilds indexes, in every database', async () => {
  const [site] = storedSite();
  const node = await site.start('databases');
  await whenSwitched(node.client);
  for (const db of [node.client, node.client.database('tenant')]) {
    await expectOldValues(db);
    await expectRebuilt(db);
  }
  await node.client.execute("UPDATE apps SET name = 'changed' WHERE name = 1");
  expect(await node.client.queryColumn('SELECT * FROM audit')).toEqual(['changed']);
});

test('the doctor names outdated stored columns without an index, until they are updated', async () => {
  const site = new Site();
  const before = await site.start('data', undefined, { engine: loadPreviousEngine() });
  await before.client.batch(`CREATE TABLE bills (due TEXT, stored AS (${DAY}) STORED);
    INSERT INTO bills VALUES ('2023-02-31')`);
  await before.client.databases.fork('main', 'tenant');
  await before.shutdown();
  const node = await site.start('data', undefined, { listen: '127.0.0.1:0' });
  await whenSwitched(node.client);
  expect(await node.client.queryValue('SELECT stored FROM bills')).toBe('2023-02-31');

  async function reportedColumns(): Promise<string[]> {
    const { checks } = JSON.parse((await runHere(['doctor', node.url!, '--json'])).stdout);
    return checks.flatMap(({ name, detail }: never) => (name === 'columns' ? detail : []));
  }
  await expect.poll(async () => (await node.client.status()).engines!.staleColumns).toHaveLength(2);
  const inTenant = expect.stringMatching(/in tenant, .* bills\.stored/);
  expect(await reportedColumns()).toEqual([expect.stringMatching(/in main, /), inTenant]);
  await node.client.execute('UPDATE bills SET due = due');
  expect(await reportedColumns()).toEqual([inTenant]);
});

test('a cluster that has switched under an earlier release gets its indexes rebuilt', async () => {
  const [site] = storedSite();
  const { client: db } = await site.start('switched');
  await expect.poll(() => db.queryValue('PRAGMA integrity_check')).toBe('ok');
  await expectRebuilt(db);
  // The application has read this value since the switch.
  expect(await db.queryValue("SELECT count(*) FROM apps WHERE version = '1.1'")).toBe(2502);
});

test('a restore of an older backup keeps values and rebuilds indexes', async () => {
  const [site, { backup: cluster }] = storedSite();
  renameSync(site.path('backup'), site.backups);
  const { client: db } = await site.startBeside('new');

  await db.backups.restoreTables({ cluster, tables: ['apps', 'keyed', 'audit'] });
  await expectOldValues(db);
  await db.backups.restore({ cluster });
  await expectOldValues(db);
  await expectRebuilt(db);
});

test('reads and writes directly after a restore or an import find every row, also on an observer', async () => {
  const [site, { unique: cluster }] = storedSite();
  renameSync(site.path('unique'), site.backups);
  const { client: db, url } = await site.startBeside('new', { listen: '127.0.0.1:0' });
  const { client: observer } = await site.start('observer', undefined, { observe: [url!] });

  const inMarch = `FROM bills INDEXED BY by_day WHERE ${DAY} = '2023-03-03'`;
  for (const replace of [
    () => db.backups.restore({ cluster }),
    () => db.import(readFileSync(site.path('unique.db')), { pages: true, existing: 'replace' }),
  ]) {
    await replace();
    const counts = [db, observer].map((one) => one.queryValue(`SELECT count(*) ${inMarch}`));
    expect(await Promise.all(counts)).toEqual([1, 1]);

    await replace();
    const duplicate = db.execute("INSERT INTO bills VALUES ('2023-03-03')");
    const deleted = db.execute(`DELETE ${inMarch}`);
    await expect(duplicate).rejects.toMatchObject({ sqliteCode: 'SQLITE_CONSTRAINT_UNIQUE' });
    expect(await deleted).toMatchObject({ rowsAffected: 1 });
    expect(await observer.queryValue('SELECT count(*) FROM bills')).toBe(0);
  }
});

test('after an import of pages, indexes that distinguish -0 from 0 stay correct', async () => {
  const site = new Site();
  const other = await site.start('other', undefined, { engine: await loadUnpatchedEngine() });
  await other.client.batch(`
    CREATE TABLE t (c INTEGER, d, note, g INTEGER AS (d));
    CREATE INDEX of_stored ON t (typeof(c));
    CREATE INDEX of_virtual ON t (typeof(g));
    INSERT INTO t VALUES (-0.0, -0.0, 'old')`);
  expect(await other.client.queryValue('SELECT typeof(c) FROM t')).toBe('real');
  const chunks: Uint8Array[] = [];
  for await (const chunk of other.client.export()) chunks.push(chunk.slice());

  const node = await site.start('data');
  await node.client.import(Buffer.concat(chunks), { pages: true });
  await node.client.execute("UPDATE t SET note = 'new'");
  expect(await node.client.queryValue('PRAGMA integrity_check')).toBe('ok');
});
