/** `@tursodatabase/serverless` against a follower of three nodes. It sends single statements as cursors. */
import { type Config, connect, type Transaction } from '@tursodatabase/serverless';
import { createClient } from '@tursodatabase/serverless/compat';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { counting, post, sharedCluster, TOKEN } from './kit.ts';

const node = sharedCluster(3);

const MODES = ['deferred', 'immediate', 'exclusive', 'concurrent'] as const;
const INSERT = 'INSERT INTO t (a) VALUES (?)';
const NEW_TABLE = 'DROP TABLE IF EXISTS t; CREATE TABLE t (id INTEGER PRIMARY KEY, a UNIQUE)';

function open(config: Partial<Config> = {}) {
  const db = connect({ url: node.url, authToken: TOKEN, ...config });
  onTestFinished(() => db.close());
  return db;
}

async function withTable() {
  const db = open();
  await db.exec(NEW_TABLE);
  return db;
}

async function stored(): Promise<unknown[]> {
  return (await open().prepare('SELECT a FROM t ORDER BY id')).pluck().all();
}

/** The package does not declare the modes of a transaction function. */
function inMode(transaction: unknown, mode: (typeof MODES)[number]): Promise<unknown> {
  return (transaction as Record<typeof mode, () => Promise<unknown>>)[mode]();
}

describe('statements', () => {
  test('values keep their types', async () => {
    const db = await withTable();
    db.defaultSafeIntegers(true);
    const values = [-(2n ** 63n), 0.5, 'ž"\n', null, Buffer.from([1, 255])];
    for (const a of values) {
      expect(await db.get('SELECT ? AS a', [a])).toEqual({ a });
      expect(await db.get(`${INSERT} RETURNING a`, [a])).toEqual({ a });
    }
    expect(await db.get('SELECT 9e999 AS a')).toEqual({ a: Infinity });
  });

  test('a prepared statement has columns, named parameters and counts', async () => {
    const db = await withTable();
    const insert = await db.prepare('INSERT INTO t (a) VALUES (:a)');
    expect(insert.reader).toBe(false);
    expect(await insert.run({ a: 'x' })).toEqual({ changes: 1, lastInsertRowid: 1 });
    const select = await db.prepare('SELECT id FROM t WHERE a = ?');
    expect(select.columns()).toEqual([{ name: 'id', type: 'INTEGER' }]);
    expect(await select.get(['x'])).toEqual({ id: 1 });
    expect(await db.get('SELECT last_insert_rowid() AS id')).toEqual({ id: 1 });
    expect((await db.pragma('table_info(t)')).rows).toHaveLength(2);
  });

  test('errors have codes, and leave the connection usable', async () => {
    const db = await withTable();
    await db.run(INSERT, 1);
    await expect(db.run(INSERT, 1)).rejects.toMatchObject({ code: 'SQLITE_CONSTRAINT' });
    await expect(db.prepare('SELECT * FROM missing')).rejects.toMatchObject({
      code: 'SQLITE_ERROR',
    });
    expect(await db.all('SELECT a FROM t')).toEqual([{ a: 1 }]);
    await expect(open({ authToken: 'wrong' }).exec('SELECT 1')).rejects.toThrow('401');
  });

  test('a URL selects a database', async () => {
    await post(`${node.url}/v1/databases`, { name: 'other' });
    await withTable();
    const other = open({ url: `${node.url}/databases/other` });
    expect(await other.all("SELECT name FROM sqlite_schema WHERE name = 't'")).toEqual([]);
  });

  test('remoteEncryptionKey is refused by a node without encryption', async () => {
    await withTable();
    const remoteEncryptionKey = btoa('k'.repeat(32));
    await expect(open({ remoteEncryptionKey }).run(INSERT, 1)).rejects.toThrow();
    expect(await stored()).toEqual([]);
    expect(node.output()).not.toContain(remoteEncryptionKey);
  });

  test.each([
    ['a query', counting(5000)],
    ['a write', `INSERT INTO t (a) ${counting(5000)} RETURNING a`],
  ])('a connection outlives its stream after a large result of %s', async (_, sql) => {
    const db = await withTable();
    await db.exec('INSERT INTO t (a) VALUES (0)');
    expect(await db.all(sql)).toHaveLength(5000);
    const fetched = vi.spyOn(globalThis, 'fetch');
    onTestFinished(() => fetched.mockRestore());
    const counters = await db.get('SELECT last_insert_rowid() AS id');
    // That request has used up the baton, so the node has forgotten it, as after a minute of idleness.
    const { baton } = JSON.parse(fetched.mock.calls[0]![1]!.body as string);
    const requests = [{ type: 'execute', stmt: { sql: 'SELECT last_insert_rowid()' } }];
    expect(await post(`${node.url}/v3/pipeline`, { baton, requests })).toMatchObject({
      results: [{ response: { result: { rows: [[{ value: String(counters.id) }]] } } }],
    });
  });
});

describe('batches', () => {
  const statements = [1, 2, 1, 3].map((a) => ({ sql: INSERT, args: [a] }));
  const failure = { code: 'SQLITE_CONSTRAINT', batchIndex: 2 };

  test.each(MODES)('a batch in mode %s is atomic', async (mode) => {
    const db = await withTable();
    await expect(db.batch(statements, mode)).rejects.toMatchObject(failure);
    expect(db.inTransaction).toBe(false);
    expect(await db.batch([statements[0]!, 'SELECT a FROM t'], mode)).toMatchObject([
      { rowsAffected: 1, lastInsertRowid: 1 },
      { rows: [{ a: 1 }] },
    ]);
  });

  test('a batch without a mode keeps the statements before an error', async () => {
    await expect((await withTable()).batch(statements)).rejects.toMatchObject(failure);
    expect(await stored()).toEqual([1, 2]);
  });
});

describe('transactions', () => {
  test.each(MODES)('a transaction in mode %s commits or rolls back', async (mode) => {
    const db = await withTable();
    const insert = (...values: number[]) =>
      db.transactionAsync(async (tx: Transaction) => {
        for (const a of values) await tx.run(INSERT, a);
        return tx.get('SELECT count(*) AS n FROM t');
      });
    expect(await inMode(insert(1, 2), mode)).toEqual({ n: 2 });
    await expect(inMode(insert(3, 1), mode)).rejects.toMatchObject({ code: 'SQLITE_CONSTRAINT' });
    expect(await stored()).toEqual([1, 2]);
  });

  test('inTransaction follows the SQL, also after a large result', async () => {
    const db = await withTable();
    await db.run('BEGIN');
    await db.run(INSERT, 1);
    await db.all(counting(5000));
    expect(db.inTransaction).toBe(true);
    await expect(db.run('INSERT OR ROLLBACK INTO t (a) VALUES (1)')).rejects.toThrow('UNIQUE');
    expect(db.inTransaction).toBe(false);
    expect(await stored()).toEqual([]);
  });

  test('a conflict is SQLITE_BUSY, which the deprecated transaction() hides', async () => {
    const db = await withTable();
    async function conflict(tx: Pick<Transaction, 'get' | 'run'>): Promise<void> {
      const { n } = await tx.get('SELECT count(*) AS n FROM t');
      await tx.run(INSERT, 'lost');
      await open().run(INSERT, n);
    }
    await expect(inMode(db.transactionAsync(conflict), 'concurrent')).rejects.toMatchObject({
      code: 'SQLITE_BUSY',
    });
    // After the failed COMMIT, it sends a ROLLBACK and throws that statement's error.
    const deprecated = db.transaction(() => conflict(db));
    await expect(inMode(deprecated, 'concurrent')).rejects.toThrow('no transaction is active');
    expect(await stored()).toEqual([0, 1]);
  });
});

test('the compat entry point runs statements, batches and transactions', async () => {
  const db = createClient({ url: node.url, authToken: TOKEN });
  onTestFinished(() => db.close());
  await db.executeMultiple(NEW_TABLE);
  expect(await db.execute(INSERT, [1])).toMatchObject({ rowsAffected: 1, lastInsertRowid: 1n });
  await db.batch([{ sql: INSERT, args: [2] }], 'write');
  const tx = await db.transaction('write');
  await tx.execute({ sql: INSERT, args: [3] });
  await tx.commit();
  await expect(db.execute(INSERT, [1])).rejects.toMatchObject({ code: 'SQLITE_CONSTRAINT' });
  expect(await stored()).toEqual([1, 2, 3]);
});
