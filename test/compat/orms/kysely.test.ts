/** kysely and its migrator on three nodes. */
import { type Generated, Kysely, sql } from 'kysely';
import { Migrator } from 'kysely/migration';
import { beforeEach, expect, test } from 'vitest';
import { addToCommit, ConcurrentKysely, QuorliteDialect } from '../../../src/exports/kysely.ts';
import { barrier, together, useProject } from '../../support/orm-cluster.ts';
import { patientClient } from '../../support/process-cluster.ts';
import { type OrmTransaction, testCommitOperations } from './commit-suite.ts';

interface Tables {
  users: { id: Generated<number>; name: string };
}

const project = useProject();
let db: Kysely<Tables>;
let logged: string[];

beforeEach(async () => {
  logged = [];
  db = new Kysely({
    dialect: new QuorliteDialect(project.client),
    log: ({ query }) => void logged.push(query.sql),
  });
  await project.client.batch(`DROP TABLE IF EXISTS posts; DROP TABLE IF EXISTS users; DROP TABLE IF EXISTS kysely_migration;
    CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE);
    CREATE TABLE posts (user REFERENCES users ON DELETE CASCADE)`);
});

function add(to: Kysely<Tables>, name: string) {
  return to.insertInto('users').values({ name }).executeTakeFirstOrThrow();
}

async function names(of: Kysely<Tables> = db): Promise<string[]> {
  return (await of.selectFrom('users').selectAll().orderBy('id').execute()).map(({ name }) => name);
}

function migrate(statements: readonly string[], disableTransactions = false) {
  async function up(on: Kysely<unknown>): Promise<void> {
    for (const text of statements) await sql.raw(text).execute(on);
  }
  const provider = { getMigrations: async () => ({ first: { up } }) };
  return new Migrator({ db, provider, disableTransactions }).migrateToLatest();
}

const REBUILD = [
  'PRAGMA foreign_keys = OFF',
  'CREATE TABLE next (id INTEGER PRIMARY KEY, name TEXT NOT NULL)',
  'INSERT INTO next SELECT * FROM users',
  'DROP TABLE users',
  'ALTER TABLE next RENAME TO users',
  'PRAGMA foreign_keys = ON',
];

test('returns ids, row counts, values and SQLite error codes', async () => {
  expect(await add(db, 'a')).toEqual({ insertId: 1n, numInsertedOrUpdatedRows: 1n });
  await expect(add(db, 'a')).rejects.toMatchObject({ code: 'SQLITE_CONSTRAINT_UNIQUE' });
  const { rows } = await sql`SELECT 0 AS a, ${true} AS a, ${2n ** 60n} AS b`.execute(db);
  expect(rows).toEqual([{ a: 1, b: 2n ** 60n }]);
  await add(db, 'b');
  expect(
    await db.deleteFrom('users').orderBy('id', 'desc').limit(1).returning('name').execute(),
  ).toEqual([{ name: 'b' }]);
});

test('LIMIT counts rows, also if a column named _rowid_ has equal values', async () => {
  await sql`CREATE TABLE t (x, _rowid_)`.execute(db);
  await sql`INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)`.execute(db);
  const own = db.withTables<{ t: { x: number } }>();
  const deleted = await own.deleteFrom('t').orderBy('x').limit(1).executeTakeFirst();
  expect(deleted.numDeletedRows).toBe(1n);
  await own
    .transaction()
    .execute((trx) => trx.updateTable('t').set({ x: 4 }).orderBy('x').limit(1).execute());
  expect(await own.selectFrom('t').select('x').orderBy('x').execute()).toEqual([
    { x: 3 },
    { x: 4 },
  ]);
});

test('blobs are buffers', async () => {
  const query = db.selectNoFrom(sql`x'ff'`.as('blob'));
  const rows = await query.execute();
  for await (const row of query.stream()) rows.push(row);
  expect(rows.map(({ blob }) => (blob as Buffer).toString('hex'))).toEqual(['ff', 'ff']);
});

test('reads and writes can be streamed', async () => {
  await together(25, (i) => add(db, `${i}`));
  const ids = [];
  for await (const { id } of db.selectFrom('users').select('id').stream(10)) ids.push(id);
  for await (const { id } of db.deleteFrom('users').returning('id').stream(10)) ids.push(id);
  expect([ids.length, new Set(ids).size]).toEqual([50, 25]);
});

test('a transaction supports savepoints, is logged, and blocks no read', async () => {
  const trx = await db.startTransaction().execute();
  await add(trx, 'a');
  const saved = await trx.savepoint('x"y').execute();
  await add(saved, 'b');
  await saved.rollbackToSavepoint('x"y').execute();
  expect([await names(trx), await names()]).toEqual([['a'], []]);
  await trx.commit().execute();
  expect([logged[0], logged.at(-1)]).toEqual(['begin', 'commit']);
  expect(await names()).toEqual(['a']);
});

function wrapped(trx: Kysely<Tables>): OrmTransaction {
  return {
    insert: (name) => add(trx, name),
    readAll: () => names(trx),
    addToCommit: (operation) => addToCommit(trx, operation),
    async nested(body) {
      await sql`SAVEPOINT nested`.execute(trx);
      await body(wrapped(trx)).catch(async (error) => {
        await sql`ROLLBACK TO nested`.execute(trx);
        throw error;
      });
    },
  };
}

testCommitOperations(project, 'users', (client) => {
  const plain = new Kysely<Tables>({ dialect: new QuorliteDialect(client) });
  const concurrent = new ConcurrentKysely<Tables>({ dialect: new QuorliteDialect(client) });
  return {
    transaction: (body) => plain.transaction().execute((trx) => body(wrapped(trx))),
    concurrent: (body) => concurrent.transaction().execute((trx) => body(wrapped(trx))),
    names: () => names(plain),
  };
});

test('addToCommit works in a controlled transaction, and is refused outside one', async () => {
  const increment = { counter: 'controlled', add: 1 };
  const trx = await db.startTransaction().execute();
  await addToCommit(trx, increment);
  const saved = await trx.savepoint('s').execute();
  await addToCommit(saved, increment);
  await saved.rollbackToSavepoint('s').execute();
  await trx.commit().execute();
  await expect(addToCommit(db, increment)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  expect(await project.client.counter('controlled').get()).toBe(1);
});

test('sixteen concurrent transactions lose no update', async () => {
  await together(16, () =>
    db.transaction().execute(async (trx) => add(trx, `${(await names(trx)).length}`)),
  );
  expect(await names()).toHaveLength(16);
});

test('ConcurrentKysely returns final ids, and finishes on a hot row', async () => {
  const concurrent = new ConcurrentKysely<Tables>({ dialect: new QuorliteDialect(project.client) });
  const [begun, written] = [barrier(4), barrier(4)];
  let runs = 0;
  const made = await together(4, (i) =>
    concurrent.transaction().execute(async (trx) => {
      runs++;
      await sql`SELECT 1`.execute(trx).then(begun);
      const { insertId } = await add(trx, `a${i}`);
      const rows = await trx
        .insertInto('users')
        .values([{ name: `b${i}` }, { name: `c${i}` }])
        .returningAll()
        .execute();
      await written();
      return [{ id: Number(insertId), name: `a${i}` }, ...rows];
    }),
  );
  expect(runs).toBeGreaterThan(4);
  expect(await db.selectFrom('users').selectAll().orderBy('id').execute()).toEqual(
    made.flat().sort((a, b) => a.id - b.id),
  );
  const builder = concurrent.transaction().setIsolationLevel('serializable');
  await together(16, () =>
    builder.execute(async (trx) => add(trx, `hot ${(await names(trx)).length}`)),
  );
  expect(await names()).toHaveLength(12 + 16);
  runs = 0;
  const readOnly = builder.setAccessMode('read only').execute((trx) => add(trx, `run ${runs++}`));
  await expect(readOnly).rejects.toMatchObject({ code: 'SQLITE_READONLY' });
  expect(runs).toBe(1);
});

test('ConcurrentKysely does not retry inserts that return no id', async () => {
  const concurrent = new ConcurrentKysely<Tables>({ dialect: new QuorliteDialect(project.client) });
  const written = barrier(4);
  let runs = 0;
  await together(4, () =>
    concurrent.transaction().execute((trx) =>
      trx
        .insertInto('users')
        .values({ name: `${++runs}` })
        .returning('name')
        .execute()
        .then(written),
    ),
  );
  expect((await names()).sort()).toEqual(['1', '2', '3', '4']);
});

test('ConcurrentKysely rolls back if a statement fails after the callback has returned', async () => {
  const concurrent = new ConcurrentKysely<Tables>({ dialect: new QuorliteDialect(project.client) });
  const done = concurrent.transaction().execute(async (trx) => {
    await add(trx, 'a');
    add(trx, 'a').catch(() => {});
  });
  await expect(done).rejects.toMatchObject({ code: 'SQLITE_CONSTRAINT_UNIQUE' });
  expect(await names()).toEqual([]);
});

test("with transactionMode 'concurrent', a plain Kysely reports the conflict", async () => {
  const dialect = new QuorliteDialect(project.client, { transactionMode: 'concurrent' });
  const done = new Kysely<Tables>({ dialect }).transaction().execute(async (trx) => {
    await add(trx, 'same');
    await add(db, 'same');
  });
  await expect(done).rejects.toMatchObject({
    code: 'SQLITE_BUSY_SNAPSHOT',
    outcome: 'not-applied',
  });
});

test('a write in a read-only transaction and a raw BEGIN are rejected', async () => {
  const reading = db.transaction().setAccessMode('read only');
  await expect(reading.execute((trx) => add(trx, 'a'))).rejects.toMatchObject({
    cause: { code: 'SQL_READ_ONLY' },
  });
  await expect(sql`begin`.execute(db)).rejects.toMatchObject({
    cause: { code: 'SQL_NOT_ALLOWED' },
  });
});

test('a table rebuild keeps child rows, and is rejected without a transaction', async () => {
  await add(db, 'a');
  await sql`INSERT INTO posts VALUES (1)`.execute(db);
  expect(String((await migrate(REBUILD, true)).error)).toContain('FOREIGN KEY');
  await sql`DROP TABLE next`.execute(db);
  expect(String((await migrate(REBUILD.toSpliced(2, 1))).error)).toContain('FOREIGN KEY');
  expect(await migrate(REBUILD)).toMatchObject({ results: [{ status: 'Success' }] });
  expect(await project.client.queryColumn('SELECT * FROM posts')).toEqual([1]);
});

test('a statement after PRAGMA foreign_keys is refused, not dropped', async () => {
  const script = sql`PRAGMA foreign_keys = OFF; DELETE FROM users`;
  await db.connection().execute(async (on) => {
    await expect(script.execute(on)).rejects.toThrow();
    await names(on);
  });
});

test.each([false, true])('concurrent servers migrate once (no transactions: %s)', async (plain) => {
  const all = await together(4, () => migrate(["INSERT INTO users (name) VALUES ('a')"], plain));
  expect(all.map(({ error, results }) => error ?? results!.length).sort()).toEqual([0, 0, 0, 1]);
});

test('destroy closes only a client that the dialect created', async () => {
  const made = patientClient(project.cluster.urls);
  for (const one of [db, new Kysely<Tables>({ dialect: new QuorliteDialect(() => made) })]) {
    await names(one);
    await one.destroy();
  }
  expect(await project.client.queryValue('SELECT 1')).toBe(1);
  await expect(made.query('SELECT 1')).rejects.toThrow('closed');
});

test('migrations and transactions stay in a named database', async () => {
  await project.client.databases.create('shop');
  const shop = new Kysely<Tables>({
    dialect: new QuorliteDialect(project.client.database('shop')),
  });
  async function up(on: Kysely<unknown>): Promise<void> {
    await sql`CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT)`.execute(on);
  }
  const provider = { getMigrations: async () => ({ first: { up } }) };
  expect((await new Migrator({ db: shop, provider }).migrateToLatest()).error).toBeUndefined();
  await shop.transaction().execute(async (trx) => {
    await add(trx, 'shop');
    await add(db, 'main');
  });
  expect([await names(shop), await names()]).toEqual([['shop'], ['main']]);
  await project.client.database('shop').migrate([{ id: 1, name: 'own', sql: 'SELECT 1' }]);
  expect((await shop.introspection.getTables()).map(({ name }) => name)).toEqual(['users']);
});

test('a transaction whose leader dies writes nothing, even if it is used afterwards', async () => {
  const trx = await db.startTransaction().execute();
  await add(trx, 'a');
  await project.killLeader();
  await expect(trx.commit().execute()).rejects.toMatchObject({ outcome: 'not-applied' });
  await expect(add(trx, 'b')).rejects.toThrow();
  await add(db, 'c');
  expect(await names()).toEqual(['c']);
});

test('queries that an older kysely lets overlap a rollback do not run outside the transaction', async () => {
  const driver = new QuorliteDialect(project.client).createDriver();
  await driver.init();
  const connection = await driver.acquireConnection();
  await driver.beginTransaction(connection, {});
  const insert = () => connection.executeQuery(sql`INSERT INTO users DEFAULT VALUES`.compile(db));
  const queued = (async () => {
    for (let i = 0; i < 10; i++) await insert().catch(() => {});
  })();
  await driver.rollbackTransaction(connection);
  await driver.releaseConnection(connection);
  await queued;
  expect(await names()).toEqual([]);
  await expect(insert()).rejects.toThrow('already closed');
});
