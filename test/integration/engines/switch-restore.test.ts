/** Backups, exports and offline recovery across an engine switch. */
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { runHere } from '../../support/cli.ts';
import {
  CURRENT_VERSION,
  EARLIER_FILE,
  EARLIER_VERSION,
  MARK,
} from '../../support/engine-builds.ts';
import { numbers, Site } from '../../support/restores.ts';

const NEW = `${CURRENT_VERSION}/1`;

async function mark(db: Client): Promise<number> {
  const { index } = await db.execute(`INSERT INTO t (n) VALUES (${MARK})`);
  await db.backups.flush();
  return index;
}

describe.each([
  ['sqljs', 'sqljs', /\/0$/],
  [`SQLite ${EARLIER_VERSION}`, EARLIER_FILE, new RegExp(`^${EARLIER_VERSION}`)],
] as const)('from %s', (_, old, pattern) => {
  const OLD = expect.stringMatching(pattern);
  const target = `sqlite/${CURRENT_VERSION}`;

  test('a restore replays the log across the switch, offline and into the running cluster', async () => {
    const site = new Site();
    const { client: db, service } = await site.begin({}, { engine: old, extraEngines: ['sqlite'] });
    await mark(db);
    const before = service.databaseHash();
    await db.cluster.switchEngine(target);
    await mark(db);
    const after = service.databaseHash();

    for (const [{ index, hash }, rows] of [
      [before, [OLD, OLD]],
      [after, [OLD, NEW, NEW]],
    ] as const) {
      const name = `at${index}`;
      const restored = await site.restored(name, '--extra-engines', old, '--index', index);
      expect(restored).toMatchObject({ index, hash, verifiedIndex: index });
      const { client } = await site.start(name, undefined, {
        engine: old,
        extraEngines: ['sqlite'],
      });
      await client.execute(`INSERT INTO t (n) VALUES (${MARK})`);
      expect(await numbers(client)).toEqual(rows);
    }

    // The running cluster keeps its engine.
    await db.backups.restore({ index: before.index });
    await mark(db);
    expect(await numbers(db)).toEqual([OLD, NEW]);
    expect(await db.backups.verify()).toMatchObject(service.databaseHash());
  });

  test('without the old engine, a full backup is restored, but not the log after it', async () => {
    const site = new Site();
    const first = await site.begin({}, { engine: old });
    await mark(first.client);
    await first.client.backups.create();
    const { index } = first.service.databaseHash();
    await mark(first.client);
    const cluster = first.service.status().clusterId;
    await first.shutdown();

    const { stderr } = await site.restore('new');
    expect(stderr).toContain('ENGINE_MISMATCH');
    expect(stderr).toContain(`--index ${index}`);
    await site.restored('new', '--index', index);
    const { client: db } = await site.start('new', {});
    await mark(db);
    expect(await numbers(db)).toEqual([OLD, NEW]);

    await expect(db.backups.restore({ cluster })).rejects.toMatchObject({
      code: 'ENGINE_MISMATCH',
      outcome: 'not-applied',
    });
    await db.backups.restore({ cluster, index });
    expect(await numbers(db)).toEqual([OLD]);
  });

  test('without the old engine, nothing opens rows whose default would change', async () => {
    const site = new Site();
    const first = await site.begin({}, { engine: old });
    await first.client.batch(`CREATE TABLE apps AS SELECT 1 AS id;
      ALTER TABLE apps ADD version TEXT DEFAULT 1.10; ALTER TABLE t ADD same TEXT DEFAULT 1.5`);
    await first.client.backups.create();
    const { index } = first.service.databaseHash();
    const cluster = first.service.status().clusterId;
    await first.client.snapshot();
    await first.shutdown();

    const REASON = 'would read the default of "version" differently';
    const refused = { code: 'ENGINE_MISMATCH', message: expect.stringContaining(REASON) };
    expect((await site.restore('new', '--index', index)).stderr).toContain(REASON);
    const recover = ['cluster', 'recover', '--data-dir', site.path('old'), '--yes'];
    expect((await runHere(recover)).stderr).toContain(REASON);
    // Only another build of the same engine is an upgrade.
    if (old !== 'sqljs') await expect(site.start('old')).rejects.toMatchObject(refused);
    const { client: db } = await site.startBeside('running');
    await expect(db.backups.restore({ cluster, index })).rejects.toMatchObject(refused);
    const restoreTable = (name: string) =>
      db.backups.restoreTables({ cluster, index, tables: [name] });
    await expect(restoreTable('apps')).rejects.toMatchObject(refused);
    await restoreTable('t');

    await site.restored('new', '--cluster', cluster, '--index', index, '--extra-engines', old);
    const { client } = await site.start('new', undefined, { extraEngines: [old] });
    expect(await client.queryValue('SELECT version FROM apps')).toBe('1.10');
  });

  test('without the old engine, cluster recover keeps the checkpoint', async () => {
    const site = new Site();
    const first = await site.start('old', undefined, { engine: old });
    await first.client.execute(`CREATE TABLE t AS SELECT ${MARK} AS n`);
    const { index } = await first.client.snapshot();
    await first.client.execute('DELETE FROM t');
    await first.shutdown();
    const recover = ['cluster', 'recover', '--data-dir', site.path('old'), '--yes'];
    expect((await runHere(recover)).stderr).toContain('ENGINE_MISMATCH');
    expect(await runHere([...recover, '--before', String(index + 1)])).toMatchObject({ code: 0 });
    const { client } = await site.start('old');
    await client.execute(`INSERT INTO t (n) VALUES (${MARK})`);
    expect(await numbers(client)).toEqual([OLD, NEW]);
  });
});

test('a backup is refused by an engine that cannot use its schema', async () => {
  const site = new Site();
  const { client: db, service } = await site.begin({}, { extraEngines: ['sqljs'] });
  await db.execute('CREATE VIRTUAL TABLE words USING fts5(text)');
  await db.backups.create();
  const { index } = service.databaseHash();
  await db.execute('DROP TABLE words');
  await db.cluster.switchEngine('sqljs');
  await mark(db);
  await expect(db.backups.restore({ index })).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  expect(await numbers(db)).toHaveLength(1);
  const { stderr } = await site.restore('new', '--engine', 'sqljs', '--index', index);
  expect(stderr).toContain('NOT_SUPPORTED');
});

test('a file that is no build of SQLite is reported at the start', async () => {
  const site = new Site();
  for (const file of ['wasm/sqlite/trampolines.wasm', 'missing.wasm'] as const) {
    await expect(site.start('new', undefined, { extraEngines: [file] })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
    });
  }
});
