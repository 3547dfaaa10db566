/**
 * Tests `quorlite/d1` on three nodes, and compares it with workerd's D1 binding if that is
 * installed.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { D1Database } from '@cloudflare/workers-types/index.ts';
import { drizzle } from 'drizzle-orm/d1';
import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { connectSql } from '../../../src/exports/client-sql.ts';
import { d1, migrate } from '../../../src/exports/d1.ts';
import { startMiniflare } from '../../support/miniflare.ts';
import { MINIFLARE, together, useProject } from '../../support/orm-cluster.ts';
import { MAIN } from '../../support/process-cluster.ts';

const TABLES = `DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS t;
  CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE);
  CREATE TABLE child (t REFERENCES t ON DELETE CASCADE)`;
const REBUILD = [
  'PRAGMA defer_foreign_keys = on',
  'CREATE TABLE next (id INTEGER PRIMARY KEY, v)',
  'INSERT INTO next SELECT * FROM t',
  'DROP TABLE t',
  'ALTER TABLE next RENAME TO t',
];

const project = useProject();
/** Of Cloudflare's own type. */
let DB: D1Database;

beforeEach(async () => {
  DB = d1(project.client);
  await DB.exec(TABLES);
});

/**
 * Collects the observable results, except `meta` fields that we cannot count. Its source also runs
 * in workerd.
 */
async function tour(db: D1Database): Promise<string[]> {
  const add = db.prepare('INSERT INTO t (v) VALUES (?1)');
  const all = db.prepare('SELECT * FROM t ORDER BY id');
  const none = db.prepare('SELECT id, v FROM t WHERE 0');
  const values = [
    'a',
    1.5,
    true,
    null,
    Number.NaN,
    [1],
    new Uint8Array([1, 2, 3]).subarray(1),
    new ArrayBuffer(2),
  ];
  const calls = [
    ...[...values, 'a', undefined, 1n, {}, [256]].map((value) => () => add.bind(value).run()),
    () => db.batch([add.bind('b'), add.bind('a')]),
    () => db.batch([add.bind('c'), all]),
    () => db.batch([none, all]),
    () => db.batch([db.prepare('WITH n AS (SELECT 1) DELETE FROM t WHERE id = 5'), all]),
    () => all.raw(),
    () => all.first(),
    () => all.first('v'),
    () => all.first('w'),
    () => none.first('w'),
    () => none.raw({ columnNames: true }),
    ...[
      'SELECT 1 AS a, 2 AS a, 9007199254740993 AS b',
      'SELECT * FROM missing',
      'INSERT INTO child VALUES (99)',
      'DELETE FROM t WHERE 0',
      'CREATE INDEX i ON child (t)',
      'DELETE FROM t RETURNING id ORDER BY id DESC LIMIT 2',
      `UPDATE t SET v = "it's ""é""" WHERE "v" = "a" RETURNING "v" LIMIT 1`,
      "INSERT INTO t (v) VALUES (';'); SELECT count(*) FROM t;",
      'WITH n AS (SELECT 77) INSERT INTO t (v) SELECT * FROM n',
    ].map((sql) => () => db.prepare(sql).all()),
  ];
  const seen = [];
  for (const call of calls) {
    try {
      seen.push(
        JSON.stringify(await call(), (key, value) =>
          key === 'meta' ? [value.changes, value.last_row_id, value.changed_db] : value,
        ),
      );
    } catch (error) {
      seen.push(`${error} | ${(error as Error).cause}`);
    }
  }
  return seen;
}

/** How each kind of value is bound, stored under each affinity, and returned. It runs in workerd too. */
async function valueRules(db: D1Database): Promise<{ [rule: string]: string }> {
  const values = {
    zero: 0,
    negativeZero: -0,
    whole: 42,
    negative: -7,
    largestSafe: 2 ** 53 - 1,
    unsafe: 2 ** 62,
    beyond64Bits: 1e21,
    fraction: 1.5,
    nan: Number.NaN,
    infinity: Infinity,
    yes: true,
    no: false,
    nothing: null,
    missing: undefined,
    empty: '',
    digits: '42',
    unicode: 'é\0😀',
    loneSurrogate: '\ud83d',
    bigint: 1n,
    date: Object.assign(new Date(0), { toString: () => 'date' }),
    object: {},
    emptyArray: [],
    array: [1, 2.5, 255],
    strings: ['a'],
    buffer: new Uint8Array([1, 2]).buffer,
    bytes: new Uint8Array([1, 2, 3]).subarray(1),
    signedBytes: new Int8Array([-1]),
    wideArray: new Uint16Array([1, 256]),
    dataView: new DataView(new Uint8Array([1, 2]).buffer),
  };
  const seen: { [rule: string]: string } = {};
  async function observe(rule: string, sql: string, ...params: unknown[]): Promise<void> {
    try {
      const rows = await db
        .prepare(sql)
        .bind(...params)
        .raw();
      seen[rule] = JSON.stringify(rows, (_, value) =>
        Object.is(value, -0) ? '-0' : value === Infinity ? 'Infinity' : value,
      );
    } catch (error) {
      seen[rule] = (error as Error).message.split(':')[0]!;
    }
  }
  await db.exec('CREATE TABLE kinds (i INTEGER, r REAL, n NUMERIC, t TEXT, b BLOB)');
  const store = `INSERT INTO kinds VALUES (?1, ?1, ?1, ?1, ?1)
    RETURNING typeof(?1), 1999 / ?1, json_valid(?1), *, typeof(i), typeof(n), typeof(b)`;
  for (const [name, value] of Object.entries(values)) await observe(name, store, value);
  await observe('lookup', 'SELECT count(*) FROM kinds WHERE t = ?', 42);
  await observe('limit', 'SELECT rowid FROM kinds LIMIT ? OFFSET ?', 2, 1);
  await observe('rowid', 'INSERT INTO t VALUES (?, json_array(?1, ?)) RETURNING *', 7, true);
  await observe('functions', "SELECT substr('abc', ?1), ?1 || '', 7 % ?1, 1 << ?1", 2);
  await observe('numbered', 'SELECT ?2, ?1, ?', 1, 2, 3);
  await observe('named', 'SELECT :a, @b, $c, :a', 1, 2, 3);
  await observe('mixed', "SELECT ?, ':a', :a, ?3, ?, :a /* ? */", 1, 2, 3, 4);
  await observe('dollars', 'SELECT $2, $1', 1, 2);
  await observe('tooFew', 'SELECT ?, ?', 1);
  await observe('tooMany', 'SELECT ?', 1, 2);
  await observe('results', "SELECT 2.0, 9223372036854775807, -9007199254740993, x'', x'00ff', ''");
  await observe('invalidText', "SELECT CAST(x'61ff' AS TEXT)");
  await observe('negativeZeroResult', 'SELECT -0.0');
  await observe('infiniteResult', 'SELECT 9e999');
  return seen;
}

/** Runs `program` on workerd's own binding. */
async function inWorkerd<T>(program: (db: D1Database) => Promise<T>): Promise<T> {
  const script = `export default { async fetch(request, { DB }) {
    await DB.exec(${JSON.stringify(TABLES)});
    return Response.json(await (${program})(DB));
  } }`;
  const theirs = startMiniflare({
    script,
    modules: true,
    d1Databases: ['DB'],
  });
  onTestFinished(() => theirs.dispose());
  return (await fetch(await theirs.ready)).json() as Promise<T>;
}

test.skipIf(!existsSync(MINIFLARE))("returns the same results as workerd's binding", async () => {
  const expected = await inWorkerd(tour);
  expect(await tour(d1(project.client, { doubleQuotedStrings: true }))).toEqual(expected);
});

test.skipIf(!existsSync(MINIFLARE))(
  "binds and returns values as workerd's binding does",
  async () => {
    const expected = await inWorkerd(valueRules);
    // The guide lists these differences.
    const differences = {
      wideArray: expect.stringContaining('[1,0,0,1]'),
      dataView: expect.stringContaining('[1,2]'),
      loneSurrogate: 'D1_ERROR',
      dollars: 'D1_ERROR',
      infiniteResult: '[["Infinity"]]',
      negativeZeroResult: '[["-0"]]',
    };
    expect(expected).toMatchObject({ dollars: '[[1,2]]', infiniteResult: '[[null]]' });
    for (const client of [project.client, connectSql(project.cluster.urls)]) {
      await DB.exec(`${TABLES}; DROP TABLE IF EXISTS kinds`);
      expect(await valueRules(d1(client))).toEqual({ ...expected, ...differences });
    }
  },
);

test.skipIf(!existsSync(MINIFLARE))(
  "D1's dialect returns the same results as workerd's binding",
  async () => {
    expect(await tour(d1(project.client, { dialect: 'd1' }))).toEqual(await inWorkerd(tour));
  },
);

test('$2 before $1 is refused unless a dialect says which value it takes', async () => {
  const select = (sql: string, dialect?: 'd1' | 'quorlite') =>
    d1(project.client, { dialect }).prepare(sql).bind('a', 'b').raw();
  await expect(select('SELECT $2, $1')).rejects.toThrow(/^D1_ERROR: .*write \?2/);
  expect(await select('SELECT $2, $1', 'd1')).toEqual([['a', 'b']]);
  expect(await select('SELECT $2, $1', 'quorlite')).toEqual([['b', 'a']]);
  expect(await select("SELECT '$2', $1, $2, $1")).toEqual([['$2', 'a', 'b', 'a']]);
  expect(await select('SELECT ?2, ?1')).toEqual([['b', 'a']]);
});

test('a misspelt double-quoted column is an error by default, not a string', async () => {
  await expect(DB.prepare('SELECT "w" FROM t').all()).rejects.toThrow('no such column');
});

test('exec is atomic', async () => {
  expect(await DB.exec('INSERT INTO t\nVALUES (1, 1); SELECT 1')).toMatchObject({ count: 2 });
  await expect(DB.exec('DELETE FROM t; nonsense')).rejects.toThrow(
    'D1_EXEC_ERROR: Error in statement 2',
  );
  expect(await DB.prepare('SELECT v FROM t').first('v')).toBe(1);
});

test('exec accepts one statement per line, without semicolons', async () => {
  expect(
    await DB.exec('INSERT INTO t VALUES (1, 1) -- one\nINSERT INTO t VALUES (2, 2)'),
  ).toMatchObject({ count: 2 });
  await expect(DB.exec('DELETE FROM t\nWHERE id = = 1')).rejects.toThrow('near "="');
  expect(await DB.prepare('SELECT v FROM t').raw()).toEqual([[1], [2]]);
});

test.each([8, 70])(
  'a batch of %i reads sees one snapshot during concurrent writes',
  async (length) => {
    const reads = Array.from({ length }, () => DB.prepare('SELECT count(*) AS n FROM t'));
    await together(4, async () => {
      const [results] = await Promise.all([
        DB.batch<{ n: number }>(reads),
        DB.exec('INSERT INTO t DEFAULT VALUES'),
      ]);
      expect(new Set(results.map(({ results: [row] }) => row!.n)).size).toBe(1);
    });
  },
);

test('a bookmark gives read-your-writes on every node', async () => {
  const session = DB.withSession();
  expect(session.getBookmark()).toBe(null);
  for (const [i, url] of project.cluster.urls.entries()) {
    const before = session.getBookmark() ?? '';
    await session.prepare('INSERT INTO t (v) VALUES (?)').bind(i).run();
    expect(session.getBookmark()! > before).toBe(true);
    for (const start of [session.getBookmark(), 'first-primary', '00000085-0000024c']) {
      const there = d1(connectSql(url)).withSession(start);
      expect(await there.prepare('SELECT max(v) AS v FROM t').first('v')).toBe(i);
    }
  }
  const ahead = d1(project.client, { timeoutMs: 200 }).withSession('q-0000ffffffffff');
  await expect(ahead.prepare('SELECT 1').all()).rejects.toThrow('D1_ERROR');
});

test('a table rebuild by batch, exec or migration keeps child rows', async () => {
  await DB.exec('INSERT INTO t VALUES (1, 1); INSERT INTO child VALUES (1)');
  await DB.batch(REBUILD.map((sql) => DB.prepare(sql)));
  await DB.exec(REBUILD.join(';'));
  for (const name of ["10_it's.sql", '9_a.sql'])
    project.write(`migrations/${name}`, REBUILD.slice(1).join(';'));
  const source = { migrationsFolder: join(project.folder, 'migrations') };
  expect(await migrate(project.client, source)).toEqual({ applied: ['9_a.sql', "10_it's.sql"] });
  expect(await migrate(project.client, source)).toEqual({ applied: [] });
  expect(await DB.prepare('SELECT * FROM child').raw()).toEqual([[1]]);
});

test('a D1 export can be imported, and its migrations continue', async () => {
  const dump = `PRAGMA defer_foreign_keys=TRUE;
    CREATE TABLE applied(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE);
    INSERT INTO "applied" ("id","name") VALUES(1,'1.sql');
    DELETE FROM sqlite_sequence;
    INSERT INTO "sqlite_sequence" ("name","seq") VALUES('applied',1);`;
  await project.node(MAIN, 'import', project.write('app.sql', dump), project.cluster.urls[0]!);
  const migrations = [
    { name: '1.sql', sql: 'nonsense' },
    { name: '2.sql', sql: 'SELECT 1' },
  ];
  expect(await migrate(project.client, { migrations, migrationsTable: 'applied' })).toEqual({
    applied: ['2.sql'],
  });
});

test("drizzle's D1 driver works with the binding, and dump returns a SQLite file", async () => {
  const t = sqliteTable('t', { id: integer().primaryKey() });
  const db = drizzle(DB);
  expect((await db.batch([db.insert(t).values({}), db.select().from(t)]))[1]).toEqual([{ id: 1 }]);
  expect(Buffer.from(await DB.dump(), 0, 15).toString()).toBe('SQLite format 3');
});
