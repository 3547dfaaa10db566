/** `share` in a virtual cluster: versions, concurrent calls and migrations, and moves. */
import { expect, test } from 'vitest';
import type { Client } from '../../../../src/client/contract.ts';
import { DRIVER, type Driver } from '../../../../src/client/driver.ts';
import { inspectSharing, share } from '../../../../src/features/devices/sharing/client/share.ts';
import type { SharingDefinition } from '../../../../src/features/devices/sharing/wire/definition.ts';
import { moveDatabase } from '../../../../src/tools/cli/move/move.ts';
import { Op, writeOperation } from '../../../../src/wire/operation.ts';
import { loadSqljsEngine } from '../../../../wasm/load/sqljs-node.ts';
import { codeOf, secured } from '../../../support/access.ts';
import { runningCluster } from '../../../support/running-cluster.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../../support/sharing.ts';
import type { ServedClusterOptions } from '../../../support/virtual-clients.ts';

const LIMITS = { signal: undefined, timeoutMs: 60_000, waitForLongWrites: false };

async function withLists(options: ServedClusterOptions = {}): Promise<Client> {
  const db = runningCluster('share', { size: 1, ...options }).cluster.connect([1]);
  await db.batch(LISTS_SCHEMA);
  return db;
}

function driverOf(db: Client): Driver {
  return (db as Client & { [DRIVER]: Driver })[DRIVER];
}

function withAction(version: number, sql: string): SharingDefinition {
  return {
    ...LISTS,
    version,
    actions: { ...LISTS.actions, more: { allow: ['owner'], run: [sql] } },
  };
}

/** Runs `other` between the checks and the write. */
function shareAround(db: Client, definition: SharingDefinition, other: () => Promise<unknown>) {
  const driver = driverOf(db);
  let once: Promise<unknown> | undefined;
  const write: Driver['write'] = (...args) => {
    once ??= other();
    void once.then(() => driver.write(...args));
  };
  return share({ ...driver, write }, definition, LIMITS);
}

test('every node can share at its start, and only one stores the definition', async () => {
  const { cluster } = runningCluster('starts');
  const results = await Promise.all(
    [1, 2, 3].map(async (id) => {
      const db = cluster.connect([id], { followLeader: false });
      await db.migrate([{ id: 1, name: 'lists', sql: LISTS_SCHEMA }]);
      return db.share(LISTS);
    }),
  );
  expect(results.map(({ changed }) => changed).sort()).toEqual([false, false, true]);
});

test('versions only rise, and a removed action must be retired', async () => {
  const db = await withLists();
  const second = withAction(2, 'DELETE FROM items WHERE list = :group ORDER BY id LIMIT 1');
  expect(await db.share(second)).toEqual({ version: 2, changed: true, online: {} });
  const { version, ...rest } = second;
  for (const ignored of [{ ...rest, version, retired: undefined }, withAction(1, 'SELECT gone')])
    expect(await db.share(ignored)).toEqual({ version: 2, changed: false, online: {} });
  expect(await codeOf(db.share(withAction(2, 'SELECT 1')))).toBe('VERSION_MISMATCH');
  await expect(db.share({ ...LISTS, version: 3 })).rejects.toThrow("add retired: ['more']");
  expect((await db.share({ ...LISTS, version: 3, retired: ['more'] })).changed).toBe(true);
});

test('a refused definition is not stored', async () => {
  const db = await withLists();
  await db.migrate([
    { id: 1, name: 'a', sql: 'CREATE TABLE a (b REFERENCES lists ON DELETE CASCADE)' },
  ]);
  const invalid = ['SELECT gone', 'DELETE FROM quorlite_migrations', 'DELETE FROM lists'].map(
    (sql) => withAction(1, sql),
  );
  for (const definition of [undefined, null, { version: 1n }, ...invalid])
    await expect(db.share(definition as SharingDefinition)).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      outcome: 'not-applied',
    });
  expect(await inspectSharing(db)).toBeNull();
});

test('a migration or a definition that arrives after the checks is checked too', async () => {
  const db = await withLists();
  await expect(shareAround(db, LISTS, () => db.execute('DROP INDEX items_list'))).rejects.toThrow(
    'needs an index',
  );
  expect(await inspectSharing(db)).toBeNull();
  await db.execute('CREATE INDEX items_list ON items (list)');
  expect((await shareAround(db, LISTS, () => db.execute('CREATE TABLE a (b)'))).changed).toBe(true);
  const third = { ...LISTS, version: 3 };
  await expect(shareAround(db, third, () => db.share(withAction(2, 'SELECT 1')))).rejects.toThrow(
    'retired',
  );
  const overtaken = shareAround(db, withAction(3, 'SELECT 1'), () =>
    db.share(withAction(4, 'SELECT 1')),
  );
  expect(await overtaken).toMatchObject({ version: 4, changed: false });
});

test('a later migration can make an action online, or the definition invalid', async () => {
  const db = await withLists();
  const definition = withAction(1, 'SELECT * FROM lists WHERE id = :group');
  expect((await db.share(definition)).online).toEqual({});
  await db.execute('ALTER TABLE lists ADD secret');
  expect((await inspectSharing(db))!.online).toEqual({
    more: expect.stringContaining('lists.secret'),
  });
  await db.execute('DROP INDEX items_list');
  await expect(db.share(definition)).rejects.toThrow('needs an index');
});

test('share needs the write right on all tables', async () => {
  const { holder } = await secured('rights', LISTS_SCHEMA);
  const editor = await holder('editor', { rights: ['edit'] });
  expect(await codeOf(editor.share(LISTS))).toBe('FORBIDDEN');
  const writer = await holder('writer', { rights: ['write'] });
  expect((await writer.share(LISTS)).changed).toBe(true);
});

test('share refuses sqljs', async () => {
  const other = await withLists({ engines: { 1: [loadSqljsEngine()] } });
  await expect(other.share(LISTS)).rejects.toThrow('sqljs');
});

test('reads needs feature level 8, and unfenced names a table until then', async () => {
  const db = await withLists({ featureLevel: { 1: 7 } });
  await db.execute('CREATE VIEW every AS SELECT * FROM items');
  const a = { allow: ['owner'], run: ['SELECT * FROM every'] };
  const shareWith = (more: object) => db.share({ ...LISTS, actions: { a: { ...a, ...more } } });
  await expect(shareWith({})).rejects.toThrow("add reads: ['every']");
  await expect(shareWith({ reads: ['every'] })).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    hint: expect.stringContaining('unfenced'),
  });
  expect((await shareWith({ unfenced: ['every'] })).changed).toBe(true);
});

test('below feature level 8, a new action cannot rely on the read fence, and a stored one stays', async () => {
  const db = await withLists({ featureLevel: { 1: 7 } });
  const reading = withAction(1, 'SELECT count(*) FROM items');
  const refusal = { code: 'NOT_SUPPORTED', message: expect.stringContaining('more reads items') };
  await expect(db.share(reading)).rejects.toMatchObject(refusal);

  const schemaVersion = (await db.queryValue('PRAGMA schema_version')) as number;
  const definition = JSON.stringify(reading);
  const stored = { op: 'share', definition, replaces: 0, schemaVersion } as const;
  await new Promise((done) =>
    driverOf(db).write((out) => writeOperation(out, stored), LIMITS, done, Op.share),
  );
  expect((await db.share(reading)).changed).toBe(false);
  expect((await db.share({ ...reading, version: 2 })).changed).toBe(true);
  await expect(db.share(withAction(3, 'SELECT * FROM items'))).rejects.toMatchObject(refusal);
});

test('a named database takes its definition and its used keys to a fork and to another cluster', async () => {
  const from = runningCluster('source', { size: 1 }).cluster;
  const to = runningCluster('target', { size: 1 }).cluster;
  function create(db: Client, n: number): Promise<string> {
    const args = { group: groupKey('ada', n), name: 'Trip' };
    const call = { op: 'action', subject: 'ada', name: 'create', version: 1, args } as const;
    return new Promise((resolve) =>
      driverOf(db).write(
        (out) => writeOperation(out, call),
        LIMITS,
        (outcome) => resolve(outcome.ok ? 'OK' : outcome.error.code),
        Op.action,
      ),
    );
  }
  const [here, there] = [from.embedded(1), to.embedded(1)];
  await here.databases.create('shop');
  const shop = here.database('shop');
  await shop.batch(LISTS_SCHEMA);
  await shop.share(LISTS);
  expect(await inspectSharing(here)).toBeNull();
  expect(await create(shop, 1)).toBe('OK');
  await shop.execute('DELETE FROM lists');
  await here.databases.fork('shop', 'copy');
  await moveDatabase({
    name: 'shop',
    source: from.connect([1]),
    target: to.connect([1]),
    url: 'https://target.example',
    timeoutMs: 30_000,
  });
  for (const db of [here.database('copy'), there.database('shop')])
    expect([await create(db, 1), await create(db, 2)]).toEqual(['FORBIDDEN', 'OK']);
});
