/** `restore --table --where`: rows from a point in time, back in their existing tables. */
import { rmSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { Params } from '../../../src/wire/value.ts';
import { runHere } from '../../support/cli.ts';
import { Site } from '../../support/restores.ts';

const schemaWith = (orders: number): string => `
  CREATE TABLE users (id INTEGER PRIMARY KEY);
  CREATE TABLE orders (id INTEGER PRIMARY KEY ON CONFLICT REPLACE, user REFERENCES users, note UNIQUE,
    twice AS (2 * id));
  CREATE TABLE lines (parent REFERENCES orders ON DELETE CASCADE, n, item, PRIMARY KEY (parent, n)) WITHOUT ROWID;
  CREATE TABLE remarks (parent, n, FOREIGN KEY (parent, n) REFERENCES lines ON DELETE CASCADE);
  CREATE VIRTUAL TABLE search USING fts5(note, content = orders, content_rowid = id);
  CREATE TRIGGER indexed AFTER INSERT ON orders BEGIN
    INSERT INTO search (rowid, note) VALUES (new.id, new.note); END;
  CREATE TRIGGER unindexed AFTER DELETE ON orders BEGIN
    INSERT INTO search (search, rowid, note) VALUES ('delete', old.id, old.note); END;
  INSERT INTO users VALUES (1), (2);
  WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT ${orders})
    INSERT INTO orders SELECT i, 1 + i % 2, 'note' || i FROM c;
  INSERT INTO lines SELECT orders.id, value, randomblob(400) FROM orders, json_each('[1, 2]');
  INSERT INTO remarks SELECT parent, n FROM lines WHERE parent < 10`;

async function shop(
  more: string = '',
  orders: number = 20,
): Promise<{ site: Site; db: Client; url: string; index: number }> {
  const site = new Site();
  const { client: db, url } = await site.begin({}, { listen: '127.0.0.1:0' });
  const { index } = await db.batch(`${schemaWith(orders)}; ${more}`);
  return { site, db, url, index };
}

async function contents(db: Client): Promise<unknown[]> {
  const queries = [
    'SELECT * FROM orders',
    'SELECT parent, n, typeof(item), hex(item), quote(item) FROM lines',
    'SELECT rowid, * FROM remarks',
    "SELECT rowid FROM search('note*')",
    "SELECT sql FROM sqlite_schema WHERE type = 'trigger' OR name LIKE '%import%'",
  ];
  return Promise.all(queries.map(async (sql) => JSON.stringify((await db.queryRaw(sql)).rows)));
}

/** Runs a printed command as a shell would split it. */
function execute(command: string): ReturnType<typeof runHere> {
  const words = command.match(/(?:'[^']*'|\\'|[^ '])+/g)!;
  return runHere(words.slice(1).map((word) => word.replace(/'([^']*)'|\\(')/g, '$1$2')));
}

test('deleted rows return exactly, with their cascades and search index, beside other writes', async () => {
  const { db, index } = await shop(
    `INSERT INTO lines VALUES (1, 3, 2.0), (1, 4, 0.1 + 0.2), (1, 5, NULL),
    (1, 6, 9223372036854775807), (1, 7, CAST(x'ff00410d' AS TEXT)), (1, 8, 'it''s' || char(13, 10)), (1, 9, '')`,
    300,
  );
  const before = await contents(db);
  await db.execute('DELETE FROM orders WHERE id <= 203');
  const request = { tables: ['ORDERS'], where: 'id < 250 -- more than was deleted', index };
  const tables = [
    { name: 'orders', action: 'insert', rows: 203 },
    { name: 'lines', action: 'insert', rows: 413 },
    { name: 'remarks', action: 'insert', rows: 18 },
  ];
  const dryRun = await db.backups.restoreTables({ ...request, dryRun: true });
  expect(dryRun).toMatchObject({ tables, appliedIndex: null });
  expect(await db.queryValue('SELECT count(*) FROM orders')).toBe(97);

  await db.settings.set({ entryBytes: 128 * 1024 });
  let [written, isDone] = [0, false];
  const restoring = db.backups.restoreTables(request).finally(() => (isDone = true));
  for (; !isDone; written++) await db.execute('INSERT INTO t (n) VALUES (1)');
  expect(await restoring).toMatchObject({ tables, undo: null, warnings: [] });
  expect(await contents(db)).toEqual(before);
  expect(await db.queryValue('SELECT count(*) FROM t')).toBe(written);
  await db.execute("INSERT INTO search (search, rank) VALUES ('integrity-check', 1)");
  expect(await db.backups.restoreTables(request)).toMatchObject({ tables: [], appliedIndex: null });
});

test('newer data is never overwritten unasked, and a failure changes nothing', async () => {
  const { db, index } = await shop();
  await db.batch(`DELETE FROM orders WHERE user = 1 OR id > 10; DELETE FROM users WHERE id = 1;
    INSERT INTO orders (user, note) VALUES (2, 'reuses 10'), (2, 'note13')`);
  const before = await contents(db);
  const restore = (where: string, more = {}) =>
    db.backups.restoreTables({ tables: ['orders'], where, index, ...more });
  for (const [where, code, text] of [
    ['id >= 9', 'CONFLICT', '2 in orders (id: 10, 11)'],
    ['id IN (13, 15)', 'SQL_CONSTRAINT', 'orders.note'],
    ['id IN (2, 15)', 'SQL_CONSTRAINT', 'FOREIGN KEY'],
  ] as const) {
    const message = expect.stringContaining(text);
    await expect(restore(where)).rejects.toMatchObject({ code, message, outcome: 'not-applied' });
    expect(await contents(db)).toEqual(before);
  }
  await restore('id = 2', { allowDangling: true });
  expect(await db.queryValue('SELECT count(*) FROM lines WHERE parent = 2')).toBe(2);
});

test('a row that takes a key during the restore is kept', async () => {
  const { db, index } = await shop();
  await db.execute('DELETE FROM orders');
  const restoring = db.backups.restoreTables({ tables: ['orders'], where: '1', index });
  const hasJournal = "EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'quorlite_import')";
  const insert = `INSERT INTO orders (id, note) SELECT 5, 'new' WHERE ${hasJournal}`;
  const failure = expect(restoring).rejects.toMatchObject({ code: 'SQL_CONSTRAINT' });
  while ((await db.execute(insert)).rowsAffected === 0);
  await failure;
  expect(await db.queryColumn('SELECT note FROM orders')).toEqual(['new']);
});

test('triggers other than those of a search index fire or are skipped as requested', async () => {
  const { db, index } = await shop(`CREATE TRIGGER stock AFTER INSERT ON orders BEGIN
    INSERT INTO t (n) VALUES (new.id); END;
    CREATE TRIGGER last AFTER UPDATE ON orders BEGIN SELECT 1; END`);
  const before = await contents(db);
  await db.execute('DELETE FROM orders WHERE id < 3');
  const request = { tables: ['orders'], index };
  await db.backups.restoreTables({ ...request, where: 'id = 1', triggers: 'skip' });
  await db.backups.restoreTables({ ...request, where: 'id = 2', triggers: 'fire' });
  expect(await db.queryColumn('SELECT n FROM t')).toEqual([2]);
  expect(await contents(db)).toEqual(before);
});

test('follows a table that refers to itself, and reports what it cannot restore', async () => {
  const { db, index } = await shop(`
    CREATE TABLE posts (id TEXT PRIMARY KEY, parent REFERENCES posts ON DELETE CASCADE, body);
    CREATE TABLE pins (post REFERENCES posts ON DELETE SET NULL);
    INSERT INTO posts VALUES ('a', 'c', 1), ('b', 'a', 2), ('c', 'b', 3), ('d', NULL, 4);
    INSERT INTO pins VALUES ('c')`);
  await db.batch('DELETE FROM posts; ALTER TABLE posts ADD likes DEFAULT 0');
  const request = { tables: ['posts'], where: "id = 'a'", index };
  expect((await db.backups.restoreTables(request)).warnings).toEqual([
    expect.stringContaining('posts.likes'),
    expect.stringContaining('pins.post'),
  ]);
  expect(await db.queryColumn('SELECT body FROM posts ORDER BY id')).toEqual([1, 2, 3]);
  await db.execute('ALTER TABLE posts RENAME body TO text');
  await expect(db.backups.restoreTables(request)).rejects.toMatchObject({ code: 'CONFLICT' });
});

test('what the running database rules out is refused without reading the backup', async () => {
  const { site, db } = await shop(
    'CREATE TRIGGER stock BEFORE INSERT ON remarks BEGIN SELECT 1; END',
  );
  await db.backups.create();
  for (const key of site.keys('parts')) rmSync(site.path('backups', key));
  const users = { tables: ['users'] };
  const refused = [
    [users, 'CONFLICT'],
    [{ ...users, as: ['orders'] }, 'CONFLICT'],
    [{ tables: ['orders'], where: 'id = 1' }, 'CONFLICT'],
    [{ tables: ['gone'], where: '1' }, 'NOT_FOUND'],
    [{ ...users, where: 'name = 1' }, 'SQL_ERROR'],
    [{ ...users, where: 'count(*) > 1' }, 'SQL_ERROR'],
    [{ ...users, where: '1; DELETE FROM users' }, 'BAD_REQUEST'],
    [{ ...users, where: '1) OR (1' }, 'BAD_REQUEST'],
    [{ ...users, where: '1) /*' }, 'BAD_REQUEST'],
    [{ ...users, where: 'id = ?' }, 'BAD_REQUEST'],
    [{ ...users, where: ' ' }, 'BAD_REQUEST'],
    [{ ...users, where: '1', as: ['u'] }, 'BAD_REQUEST'],
    [{ ...users, where: '1', triggers: 'no' }, 'BAD_REQUEST'],
    [{ tables: ['search'], where: '1' }, 'BAD_REQUEST'],
    [{ tables: ['t'], where: '1', replace: true }, 'BAD_REQUEST'],
  ] as const;
  const codeOf = (request: object) =>
    db.backups.restoreTables(request as never).catch(({ code }) => code);
  for (const [request, code] of refused)
    expect([request, await codeOf(request)]).toEqual([request, code]);
  await db.databases.setReadOnly('main', true);
  expect(await codeOf({ ...users, where: '1' })).toBe('READ_ONLY');
});

test('the log finds the statements of ORMs and transactions, and its commands undo them', async () => {
  const { db, url } = await shop();
  const before = await contents(db);
  async function undo(text: string, ...flags: string[]): Promise<void> {
    const { stdout } = await runHere(['log', url, '--grep', text, ...flags]);
    const command = /quorlite restore .*/.exec(stdout)![0];
    expect(await execute(command)).toMatchObject({ code: 0 });
  }
  const remove =
    'delete from "orders" where "orders"."id" < ? and "orders"."note" <> ? returning "id"';
  for (const mode of [undefined, 'immediate', 'concurrent'] as const) {
    const run = async (tx: { execute(sql: string, params: Params): unknown }) =>
      void (await tx.execute(remove, [9, "it's"]));
    await (mode ? db.transaction(run, { mode }) : db.transaction(run));
    expect(await db.queryValue('SELECT min(id) FROM orders')).toBe(9);
    await undo('delete from orders where id <', '--values');
    expect(await contents(db)).toEqual(before);
  }
  await db.batch(
    'SELECT 1; UPDATE `orders` SET user = 1 WHERE user = 2; INSERT INTO t (n) VALUES (1)',
  );
  await undo('update orders');
  await db.execute('DROP TABLE "remarks"');
  await undo('drop table remarks');
  expect(await contents(db)).toEqual(before);
  // Without the values, the command restores a copy of the table.
  const { index } = await db.execute(remove, [9, '']);
  await undo('delete from orders');
  expect(await db.queryValue(`SELECT count(*) FROM orders_before_${index}`)).toBe(20);
});
