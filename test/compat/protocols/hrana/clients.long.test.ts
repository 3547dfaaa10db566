/** libSQL's own clients against a follower of three nodes. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { BatchCond, openWs } from '@libsql/hrana-client';
import { libsqlBatch, libsqlExecute, libsqlServerCompatCheck } from 'libsql-stateless';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { documents, fencedBlocks } from '../../../support/doc-blocks.ts';
import { clientOf, counting, HEADERS, post, rowsOf, SCHEMES, sharedCluster, TOKEN } from './kit.ts';

const node = sharedCluster(3);

const FAMILY = `DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS parent;
  CREATE TABLE parent (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT);
  CREATE TABLE child (parent REFERENCES parent ON DELETE CASCADE);
  INSERT INTO parent VALUES (1, 'a'); INSERT INTO child VALUES (1)`;
const REBUILD = [
  'CREATE TABLE next (id INTEGER PRIMARY KEY, name TEXT NOT NULL)',
  'INSERT INTO next SELECT * FROM parent',
  'DROP TABLE parent',
  'ALTER TABLE next RENAME TO parent',
];
const [OFF, ON] = ['PRAGMA foreign_keys=OFF', 'PRAGMA foreign_keys=ON'];

describe.each(SCHEMES)('@libsql/client over %s', (scheme) => {
  async function withTable() {
    const db = clientOf(node.url, scheme);
    await db.batch(['DROP TABLE IF EXISTS t', 'CREATE TABLE t (a UNIQUE)']);
    return db;
  }

  test('values keep their types in reads, writes and transactions', async () => {
    await withTable();
    const db = clientOf(node.url, scheme, { intMode: 'bigint' });
    const args = [1n, 1, 0.5, 1e300, -(2n ** 63n), 'ž"\n', null, new Uint8Array([1, 255]).buffer];
    const list = `${args.map(() => '?')}, -9e999`;
    const write = { sql: `INSERT INTO t VALUES (NULL) RETURNING ${list}`, args };
    const results = [
      await db.execute({ sql: `SELECT ${list}`, args }),
      await db.execute(write),
      ...(await db.batch([write])),
    ];
    const tx = await db.transaction('write');
    results.push(await tx.execute(write));
    await tx.commit();
    for (const { rows } of results) expect(Array.from(rows[0]!)).toEqual([...args, -Infinity]);
    expect(results.map((one) => one.lastInsertRowid)).toEqual([undefined, 1n, 2n, 3n]);
    // Long enough for threads, and for results in pieces.
    expect(await rowsOf(db, counting(1e6, 'count(*), 2.0'))).toEqual([[1_000_000n, 2]]);
    const many = await rowsOf(db, `INSERT INTO t ${counting(3000)} RETURNING a, a * 1.0`);
    expect(many.at(-1)).toEqual([3000n, 3000]);
  });

  test('a batch is atomic, and its error identifies the failed statement', async () => {
    const db = await withTable();
    const insert = 'INSERT INTO t VALUES (1)';
    for (const run of [db.batch, db.migrate]) {
      await expect(run.call(db, ['SELECT 1', insert, insert, 'SELECT 2'])).rejects.toMatchObject({
        code: 'SQLITE_CONSTRAINT',
        statementIndex: 2,
        message: expect.stringMatching(/UNIQUE constraint failed: t\.a$/),
      });
    }
    await expect(db.batch([insert, { sql: 'SELECT :a', args: { b: 1 } }])).rejects.toMatchObject({
      code: 'ARGS_INVALID',
      statementIndex: 1,
    });
    await expect(db.batch(['SELECT 1', insert], 'read')).rejects.toMatchObject({
      code: 'SQLITE_READONLY',
      statementIndex: 1,
    });
    expect(await rowsOf(db, 'SELECT * FROM t')).toEqual([]);
  });

  if (ciOrCampaign(scheme === 'http', true))
    test('a batch of reads sees one snapshot during concurrent writes', async () => {
      const db = await withTable();
      let isReading = true;
      const writing = (async () => {
        while (isReading) await db.execute('INSERT INTO t VALUES (NULL)');
      })();
      const count = 'SELECT count(*) FROM t';
      const [first, , last] = await db
        .batch([count, counting(500_000, 'max(n)'), count], 'read')
        .finally(() => (isReading = false));
      await writing;
      expect(last!.rows).toEqual(first!.rows);
    });

  if (ciOrCampaign(scheme === 'ws', true))
    test('a batch of 20,000 statements succeeds', async () => {
      const db = await withTable();
      const inserts = Array.from({ length: 20_000 }, (_, i) => ({
        sql: 'INSERT INTO t VALUES (?)',
        args: [i],
      }));
      expect((await db.batch(inserts)).at(-1)!.lastInsertRowid).toBe(20_000n);
    });

  test('a transaction is isolated, survives an error, and supports savepoints', async () => {
    const db = await withTable();
    const tx = await db.transaction('deferred');
    await tx.executeMultiple('INSERT INTO t VALUES (1); SAVEPOINT s; INSERT INTO t VALUES (2)');
    await expect(tx.execute('INSERT INTO t VALUES (1)')).rejects.toThrow('UNIQUE');
    expect(await rowsOf(tx, 'SELECT a FROM t')).toEqual([[1], [2]]);
    expect(await rowsOf(db, 'SELECT a FROM t')).toEqual([]);
    await tx.execute('rollback to savepoint s');
    await tx.commit();
    expect(await rowsOf(db, 'SELECT a FROM t')).toEqual([[1]]);
  });

  test('sixteen concurrent transactions lose no update', async () => {
    const db = await withTable();
    await Promise.all(
      Array.from({ length: 16 }, async () => {
        const tx = await db.transaction('write');
        const [row] = await rowsOf(tx, 'SELECT count(*) FROM t');
        await tx.execute(`INSERT INTO t VALUES (${row})`);
        await tx.commit();
      }),
    );
    expect(await rowsOf(db, 'SELECT count(*), max(a) FROM t')).toEqual([[16, 15]]);
  });

  test('BEGIN CONCURRENT overlaps transactions, reports conflicts, and works in batches and scripts', async () => {
    const db = await withTable();
    const all = [];
    for (let n = 0; n < 3; n++) {
      // The client has no name for the mode, so replace its own transaction on the stream.
      const tx = await db.transaction('deferred');
      await tx.executeMultiple('ROLLBACK; BEGIN CONCURRENT; SELECT 1');
      all.push(tx);
    }
    const ids = [];
    // The last one has been told the generated id 1, which another row gets first.
    for (const [n, tx] of all.entries())
      ids.push(
        (await tx.batch([`INSERT INTO t (rowid, a) VALUES (${n < 2 ? n + 1 : null}, ${n})`]))[0]!
          .lastInsertRowid,
      );
    await all[1]!.commit();
    await all[0]!.commit();
    await expect(all[2]!.commit()).rejects.toMatchObject({
      code: expect.stringMatching(/^SQLITE_BUSY/),
    });
    expect(await rowsOf(db, 'SELECT rowid FROM t ORDER BY a')).toEqual(
      ids.slice(0, 2).map((id) => [Number(id)]),
    );
    await db.executeMultiple('BEGIN CONCURRENT; INSERT INTO t VALUES (2); COMMIT');
    const steps = ['BEGIN CONCURRENT', 'INSERT INTO t VALUES (3)', 'COMMIT'].map((sql) => ({
      stmt: { sql },
    }));
    await post(`${node.url}/v2/pipeline`, {
      requests: [{ type: 'batch', batch: { steps } }, { type: 'close' }],
    });
    expect(await rowsOf(db, 'SELECT a FROM t ORDER BY a')).toEqual([[0], [1], [2], [3]]);
  });

  test('a script stops at its first error', async () => {
    const db = await withTable();
    const add = (a: number) => `INSERT INTO t VALUES (${a});`;
    const script = `${add(1)} SAVEPOINT a; ${add(2)} RELEASE A; BEGIN; ${add(3)} ${add(1)} COMMIT; ${add(4)}`;
    await expect(db.executeMultiple(script)).rejects.toThrow('UNIQUE');
    expect(await rowsOf(db, 'SELECT a FROM t')).toEqual([[1], [2]]);
  });

  if (ciOrCampaign(scheme === 'http', true))
    test('no method of rebuilding a table deletes child rows', async () => {
      const db = clientOf(node.url, scheme);
      await db.executeMultiple(FAMILY);
      await db.migrate(REBUILD);
      await db.migrate([OFF, ...REBUILD, ON, ...REBUILD]);
      await db.migrate(['SAVEPOINT s', OFF, ...REBUILD, ON, ...REBUILD]);
      await db.migrate([]);
      await db.batch([OFF, ...REBUILD, ON]);
      await db.executeMultiple([OFF, ...REBUILD, ON].join(';'));
      await db.executeMultiple([OFF, 'BEGIN', ...REBUILD, 'COMMIT', ON].join(';'));
      await db.batch(REBUILD);
      await db.executeMultiple(REBUILD.join(';'));
      for (const sql of [OFF, ...REBUILD.slice(0, 2)]) await db.execute(sql);
      await expect(db.execute(REBUILD[2]!)).rejects.toThrow('migrate()');
      await db.execute('DROP TABLE next');
      await expect(db.migrate(['DELETE FROM parent'])).rejects.toThrow('FOREIGN KEY');
      expect(await rowsOf(db, 'SELECT * FROM child')).toEqual([[1]]);
    });

  test('a wrong token is rejected, and a read-only token cannot write', async () => {
    await withTable();
    await expect(
      clientOf(node.url, scheme, { authToken: 'wrong' }).execute('SELECT 1'),
    ).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    const { token } = await post(`${node.url}/v1/tokens`, { name: scheme, rights: ['read'] });
    const db = clientOf(node.url, scheme, { authToken: token });
    const insert = 'INSERT INTO t VALUES (1)';
    const refused = /FORBIDDEN|READONLY/;
    for (const sql of [
      insert,
      `WITH x AS (SELECT 1) ${insert}`,
      'PRAGMA user_version = 3',
      'ALTER TABLE t ALTER COLUMN a TO a TEXT UNIQUE',
    ]) {
      await expect(db.execute(sql)).rejects.toThrow(refused);
      await expect(db.batch([sql])).rejects.toThrow(refused);
      await expect(db.executeMultiple(`BEGIN; ${sql}`)).rejects.toThrow(refused);
    }
    expect((await db.batch(['SELECT * FROM t']))[0]!.rows).toEqual([]);
    await fetch(`${node.url}/v1/tokens/${scheme}`, { method: 'DELETE', headers: HEADERS });
    await expect
      .poll(() => db.execute('SELECT 1').catch((error) => error.code), { timeout: 20_000 })
      .toBe('UNAUTHENTICATED');
  });

  test('a token for one table cannot access another', async () => {
    await (await withTable()).executeMultiple(FAMILY);
    const { token } = await post(`${node.url}/v1/tokens`, {
      name: `t-${scheme}`,
      rights: ['read', 'write'],
      tables: ['t'],
    });
    const db = clientOf(node.url, scheme, { authToken: token });
    await db.batch(['INSERT INTO t VALUES (1)']);
    for (const sql of ['SELECT * FROM child', 'DELETE FROM child']) {
      await expect(db.execute(sql)).rejects.toThrow('FORBIDDEN');
      await expect(db.batch([sql])).rejects.toThrow('FORBIDDEN');
      await expect(db.executeMultiple(`BEGIN; ${sql}`)).rejects.toThrow('FORBIDDEN');
    }
  });

  test('the path selects the database', async () => {
    const ask = (name: string) =>
      rowsOf(clientOf(`${node.url}/databases/${name}/`, scheme), 'SELECT 1');
    expect(await ask('main')).toEqual([[1]]);
    await expect(ask('shop')).rejects.toThrow(/NOT_FOUND.*"shop".*databases create/);
  });
});

// The campaigns run the tools themselves.
test.each([
  ['Payload', '__new_parent'],
  ['Prisma', 'new_parent'],
  ['MikroORM', 'parent__temp_alter'],
  ['Alembic', '_alembic_tmp_parent'],
  ['GORM', 'parent__temp'],
  ['Django', 'new__parent'],
  ['TypeORM', 'temporary_parent'],
])("a rebuild through %s's copy %s keeps child rows", async (_, copy) => {
  const db = clientOf(node.url);
  const statements = REBUILD.map((sql) => sql.replace('next', copy));
  await db.executeMultiple(FAMILY);
  for (const sql of statements) await db.execute(sql);
  // Alembic creates the copy before its transaction begins.
  for (const outside of [0, 1]) {
    for (const sql of statements.slice(0, outside)) await db.execute(sql);
    const tx = await db.transaction('deferred');
    for (const sql of statements.slice(outside)) await tx.execute(sql);
    await tx.commit();
  }
  expect(await rowsOf(db, 'SELECT * FROM child')).toEqual([[1]]);
  await db.execute('DELETE FROM parent');
  expect(await rowsOf(db, 'SELECT * FROM child')).toEqual([]);
});

test("a refusal has its reason in `error`, the only field that Go's client shows", async () => {
  const headers = { authorization: 'Bearer wrong' };
  expect(await post(`${node.url}/v2/pipeline`, { requests: [] }, headers)).toMatchObject({
    status: 401,
    error: expect.stringContaining('token'),
  });
});

test('ALTER COLUMN keeps rows, children, counters, indexes, triggers and views', async () => {
  const db = clientOf(node.url);
  await db.executeMultiple(`${FAMILY};
    INSERT INTO parent VALUES (9, NULL); UPDATE child SET rowid = 5;
    ALTER TABLE parent ADD "a,""b" AS (upper(name));
    CREATE INDEX names ON parent (name); CREATE VIEW parents AS SELECT * FROM parent;
    CREATE TRIGGER born AFTER INSERT ON parent BEGIN INSERT INTO child VALUES (new.id); END`);
  const alter = `ALTER TABLE \`Parent\` ALTER COLUMN "name" TO "name" text NOT NULL DEFAULT ('x,');`;
  await expect(db.execute(alter)).rejects.toThrow('NOT NULL');
  await expect(db.execute('ALTER TABLE parent ALTER COLUMN id TO id TEXT')).rejects.toThrow(
    'primary key',
  );
  await db.batch(['DELETE FROM parent WHERE id = 9', alter, 'INSERT INTO parent DEFAULT VALUES']);
  await db.batch(["INSERT INTO parent VALUES (20, 'z')", 'DELETE FROM parent WHERE id = 20']);
  await expect(db.execute('ALTER TABLE temp.parent ALTER COLUMN name TO name')).rejects.toThrow(
    'unknown database temp',
  );
  // As Outerbase Studio writes it.
  await db.batch(['ALTER TABLE "Main"."parent" ALTER COLUMN "name" TO "name" TEXT NOT NULL']);
  expect(await rowsOf(db, "SELECT seq FROM sqlite_sequence WHERE name = 'parent'")).toEqual([[20]]);
  await db.execute('ALTER TABLE child ALTER COLUMN parent TO parent INTEGER');
  expect(await rowsOf(db, 'SELECT * FROM parents ORDER BY id')).toEqual([
    [1, 'a', 'A'],
    [10, 'x,', 'X,'],
  ]);
  expect(await rowsOf(db, 'SELECT rowid, * FROM child')).toEqual([
    [5, 1],
    [6, 10],
  ]);
  await db.batch(['DROP INDEX names', 'DROP VIEW parents']);
});

test('libsql-stateless runs statements and batches', async () => {
  const config = { url: node.url, authToken: TOKEN };
  expect(await libsqlServerCompatCheck(config)).toMatchObject({ isOk: true });
  const value = { type: 'blob', base64: 'AQ' } as const;
  expect(
    await libsqlExecute(config, { sql: 'SELECT :a', named_args: [{ name: 'a', value }] }),
  ).toMatchObject({ val: { rows: [[value]] } });
  const stmt = { sql: 'SELECT 1', want_rows: false };
  const batch = await libsqlBatch(config, [
    { stmt: { sql: 'SELECT nothing_here' } },
    { stmt, condition: { type: 'ok', step: 0 } },
    { stmt, condition: { type: 'error', step: 1 } },
    {
      stmt,
      condition: {
        type: 'or',
        conds: [
          { type: 'ok', step: 1 },
          { type: 'error', step: 0 },
        ],
      },
    },
  ]);
  expect(batch).toMatchObject({
    val: {
      step_results: [null, null, null, { rows: [] }],
      step_errors: [{ code: 'SQLITE_ERROR' }, null, null, null],
    },
  });
});

describe('Hrana 3 over a WebSocket', () => {
  async function openStream() {
    const client = openWs(node.url.replace('http', 'ws'), TOKEN, 3);
    onTestFinished(() => client.close());
    expect(await client.getVersion()).toBe(3);
    const stream = client.openStream();
    await stream.sequence('DROP TABLE IF EXISTS u; CREATE TABLE u (a TEXT UNIQUE)');
    return stream;
  }

  test('cursors stream rows, and a rollback by SQLite restores autocommit', async () => {
    const stream = await openStream();
    const batch = stream.batch(true);
    const rows = batch.step().query(counting(5000));
    void batch.step().run('BEGIN');
    const skipped = batch.step().condition(BatchCond.isAutocommit(batch)).query('SELECT 1');
    await batch.execute();
    expect([(await rows)!.rows.length, await skipped, await stream.getAutocommit()]).toEqual([
      5000,
      undefined,
      false,
    ]);
    await expect(stream.run('INSERT OR ROLLBACK INTO u VALUES (1), (1)')).rejects.toThrow('UNIQUE');
    expect(await stream.getAutocommit()).toBe(true);
  });

  test('describe does not run the statement', async () => {
    const stream = await openStream();
    const columns = [{ name: 'a', decltype: 'TEXT' }];
    expect(await stream.describe('SELECT a FROM u WHERE a IN (?, :b) LIMIT ?4')).toEqual({
      paramNames: [undefined, ':b', undefined, '?4'],
      columns,
      isExplain: false,
      isReadonly: true,
    });
    for (const sql of [
      'INSERT INTO u VALUES (?)',
      'UPDATE OR IGNORE main.u SET a = 1',
      'DELETE FROM "u"',
    ]) {
      expect(await stream.describe(`${sql} RETURNING *;`)).toMatchObject({
        columns,
        isReadonly: false,
      });
    }
    expect(await stream.describe('EXPLAIN SELECT 1')).toMatchObject({ isExplain: true });
    await expect(stream.describe('DELETE FROM nowhere')).rejects.toThrow('no such table');
    expect((await stream.query('SELECT * FROM u')).rows).toEqual([]);
    await stream.sequence('BEGIN; CREATE TABLE fresh (a TEXT)');
    expect(await stream.describe('SELECT * FROM fresh')).toMatchObject({ columns });
  });

  test("describe uses the open transaction's schema, and computes no rows", async () => {
    const stream = await openStream();
    await stream.sequence(`BEGIN; INSERT INTO u VALUES ('not JSON');
      ALTER TABLE u ADD b; CREATE TABLE fresh (a)`);
    for (const [sql, names] of [
      ['SELECT * FROM u; -- comment', 'a b'],
      ['SELECT *, a FROM u, (SELECT 1 AS c LIMIT 1) ORDER BY a LIMIT ?, 5', 'a b c a'],
      ["SELECT a ->> ? AS x FROM u UNION ALL VALUES (1) UNION ALL SELECT json('{')", 'x'],
      ['WITH v AS (SELECT b FROM u) VALUES ((SELECT b FROM v), 2)', 'column1 column2'],
      ['EXPLAIN QUERY PLAN SELECT b FROM u', 'id parent notused detail'],
      ['UPDATE u SET b = 1 RETURNING *', 'a b'],
      ['PRAGMA foreign_key_check(fresh)', 'table rowid parent fkid'],
    ] as const) {
      const { columns } = await stream.describe(sql);
      expect(columns.map(({ name }) => name).join(' '), sql).toBe(names);
    }
    await stream.run('ALTER TABLE u RENAME TO renamed');
    await expect(stream.describe('SELECT * FROM u')).rejects.toThrow('no such table');
    await stream.run('COMMIT');
    expect((await stream.queryValue('SELECT b FROM renamed')).value).toBeNull();
  });
});

test("the guide's first sample runs", async () => {
  const { code } = documents()
    .flatMap(fencedBlocks)
    .find(({ file }) => file === 'docs/migrating-from-libsql.md')!;
  const args = ['--input-type=module', '-e', code.replace('http://127.0.0.1:4001', node.url)];
  const options = { cwd: import.meta.dirname, env: { QUORLITE_TOKEN: TOKEN } };
  expect((await promisify(execFile)(process.execPath, args, options)).stdout).toBe('1\n');
});
