/** What the driver does where a cluster differs from a file. test/compat/drop-in/sqlite3 compares the rest with the real package. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { EventEmitter } from 'node:events';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { Client } from '../../../client/contract.ts';
import { startNode } from '../../../runtime/node/start-node.ts';
import type { RunningNode } from '../../../runtime/servers/running-node.ts';
import { ERROR_CODES, ERROR_STATUS, QuorliteError } from '../../../util/error.ts';
import type { AnyClient } from '../../compat/adapters/connection.ts';
import { BaseDatabase as Database, type DriverOptions } from './database.ts';
import { createDriver } from './driver.ts';
import { Sqlite3Error } from './errors.ts';

let node: RunningNode;
let client: Client;

beforeAll(async () => {
  const limits = { maxReadRows: 100 };
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent', limits });
  client = node.client;
});
afterAll(() => node.shutdown());
beforeEach(async () => {
  const drops = ['child', 't', 't_backup', 'copy'].map((name) => `DROP TABLE IF EXISTS ${name};`);
  await client.batch(`${drops.join('')}
    CREATE TABLE t (id INTEGER PRIMARY KEY);
    CREATE TABLE child (t REFERENCES t ON DELETE CASCADE);
    INSERT INTO t VALUES (1);
    INSERT INTO child VALUES (1)`);
});

function open(options: DriverOptions = {}, over: Partial<AnyClient> = {}) {
  const db = new (createDriver({ ...client, ...over }, options).Database)('quorlite');
  const close = promisify(db.close.bind(db));
  onTestFinished(() => close().catch(() => {}));
  const all = (sql: string, ...values: unknown[]): Promise<unknown[]> =>
    new Promise((resolve, reject) =>
      db.all(sql, values, (error, rows) => (error ? reject(error) : resolve(rows))),
    );
  /** Queues all statements, and returns the code of each. */
  const codes = (...list: string[]): Promise<string[]> =>
    Promise.all(
      list.map((sql) =>
        all(sql)
          .then(() => 'OK')
          .catch(({ code }) => code),
      ),
    );
  return { db, all, codes, close, exec: promisify(db.exec.bind(db)) };
}

function count(table: string): Promise<number> {
  return client.queryValue(`SELECT count(*) FROM ${table}`);
}

const INSERT = 'INSERT INTO t DEFAULT VALUES';

test('the statements after a BEGIN that failed do not run in autocommit mode', async () => {
  const begin = vi.fn(client.begin).mockRejectedValueOnce(new QuorliteError('TIMEOUT', 'no lock'));
  const { codes } = open({}, { begin });
  expect(await codes('BEGIN', INSERT, INSERT, 'COMMIT', 'COMMIT', 'ROLLBACK')).toEqual([
    'OK',
    'SQLITE_BUSY',
    'SQLITE_ABORT',
    'SQLITE_ABORT',
    'SQLITE_ABORT',
    'OK',
  ]);
  expect(await count('t')).toBe(1);
  expect(await codes('BEGIN', INSERT, 'COMMIT')).toEqual(['OK', 'OK', 'OK']);
  expect(await count('t')).toBe(2);
});

test('a conflict is SQLITE_BUSY, and its transaction accepts no more statements', async () => {
  const { all, codes } = open({ transactionMode: 'deferred' });
  await codes('BEGIN', 'SELECT count(*) FROM t');
  await client.execute(INSERT);
  await expect(all(INSERT)).rejects.toMatchObject({
    message: expect.stringMatching(/^SQLITE_BUSY: database is locked/),
    extendedCode: 'SQLITE_BUSY_SNAPSHOT',
    cause: { code: 'CONFLICT' },
  });
  expect(await codes(INSERT, 'ROLLBACK')).toEqual(['SQLITE_ABORT', 'OK']);
  expect(await count('t')).toBe(2);
});

test('a write that may have been applied never gets a code that ORMs retry', async () => {
  const lost = new QuorliteError('TIMEOUT', 'no response', { outcome: 'unknown' });
  const { all } = open({}, { execute: () => Promise.reject(lost) });
  await expect(all(INSERT)).rejects.toMatchObject({ code: 'SQLITE_IOERR', outcome: 'unknown' });
});

test('a refusal never gets the code of a lost response', async () => {
  const { codes } = open();
  expect(await codes('BEGIN', 'VACUUM', 'ROLLBACK')).toEqual(['OK', 'SQLITE_ERROR', 'OK']);
  const refusals = ERROR_CODES.filter((code) => ERROR_STATUS[code] < 500);
  const converted = refusals.map((code) => new Sqlite3Error(new QuorliteError(code, 'refused')));
  expect(converted.filter(({ code }) => code === 'SQLITE_IOERR')).toEqual([]);
});

test('every callback runs in the asynchronous context of its call', async () => {
  const { db } = open();
  const storage = new AsyncLocalStorage<number>();
  const statement = db.prepare('SELECT 1');
  const calls: ((done: () => void) => unknown)[] = [
    (done) => db.get('SELECT 1', done),
    (done) => db.exec(INSERT, done),
    (done) => db.all('SELEC', done),
    (done) => db.serialize(() => db.each('SELECT 1', done)),
    (done) => statement.run(done),
    (done) => db.wait(done),
    (done) => db.close(done),
    (done) => db.run(INSERT, done),
  ];
  const contexts = calls.map((call, at) =>
    storage.run(at, () => new Promise((done) => call(() => done(storage.getStore())))),
  );
  expect(await Promise.all(contexts)).toEqual([...calls.keys()]);
});

test('databases and statements are event emitters', () => {
  const { db } = open();
  expect(db).toBeInstanceOf(EventEmitter);
  expect(db.prepare('SELECT 1')).toBeInstanceOf(EventEmitter);
});

test('a bigint keeps its value, and an object is rejected', async () => {
  const { all } = open();
  expect(await all("SELECT ? || '' AS n", 2n ** 62n + 1n)).toEqual([{ n: '4611686018427387905' }]);
  await expect(all('SELECT ?', { a: 1 })).rejects.toMatchObject({ code: 'SQLITE_MISMATCH' });
});

test('get, all and each read more rows than one response may hold', async () => {
  const { db, all } = open();
  const sql = 'WITH w(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM w WHERE n < 250) SELECT * FROM w';
  await expect(client.query(sql)).rejects.toMatchObject({ code: 'RESULT_TOO_LARGE' });
  expect(await all(sql)).toHaveLength(250);
  expect(await new Promise((done) => db.get(sql, (_, row) => done(row)))).toEqual({ n: 1 });
  const onRow = vi.fn();
  expect(await new Promise((done) => db.each(sql, onRow, (_, rows) => done(rows)))).toBe(250);
  expect(onRow).toHaveBeenLastCalledWith(null, { n: 250 });
});

test('interrupt cancels a read, and the connection stays usable', async () => {
  const { db, all, codes } = open();
  db.once('trace', () => setTimeout(() => db.interrupt()));
  const endless = 'WITH w(n) AS (SELECT 1 UNION ALL SELECT n FROM w) SELECT count(*) FROM w';
  await expect(all(endless)).rejects.toMatchObject({
    code: 'SQLITE_INTERRUPT',
    cause: { code: 'ABORTED' },
  });
  expect(await codes('SELECT 1')).toEqual(['OK']);
});

test('with parallel, a read does not wait for a write that waits for the lock', async () => {
  const { db, all } = open({ parallel: true });
  const tx = await client.begin({ mode: 'immediate' });
  db.serialize();
  const ids = [1, 2, 3].map(
    () =>
      new Promise((done) =>
        db.run(INSERT, function () {
          done(this.lastID);
        }),
      ),
  );
  expect(await all('SELECT count(*) AS n FROM t')).toEqual([{ n: 1 }]);
  await tx.commit();
  expect((await Promise.all(ids)).sort()).toEqual([2, 3, 4]);
});

test('a rebuild keeps child rows although the program never turns foreign keys off', async () => {
  const rebuild = (copy: string): string[] => [
    `CREATE TABLE ${copy} (id INTEGER PRIMARY KEY)`,
    `INSERT INTO ${copy} SELECT * FROM t`,
    'DROP TABLE t',
    `ALTER TABLE ${copy} RENAME TO t`,
  ];
  const { codes, exec } = open();
  expect(await codes(...rebuild('new_t'))).toEqual(['OK', 'OK', 'OK', 'OK']);
  await exec(rebuild('copy').join(';'));
  expect(await codes(...rebuild('copy'))).toEqual(['OK', 'OK', 'SQLITE_AUTH', 'SQLITE_ERROR']);
  expect(await count('child')).toBe(1);
});

const SEQUELIZE_START = [
  'CREATE TABLE t_backup (id)',
  'INSERT INTO `t_backup` SELECT `id` FROM `t`;',
  'DROP TABLE `t`;',
];

test('a script whose copy fails leaves nothing of its rebuild', async () => {
  const { codes, exec } = open();
  const script = `CREATE TABLE items (a); INSERT INTO items VALUES (NULL); CREATE TABLE next (a NOT NULL);
    INSERT INTO next SELECT * FROM items; DROP TABLE items; ALTER TABLE next RENAME TO items`;
  await expect(exec(script)).rejects.toThrow('NOT NULL');
  expect(await codes('DROP TABLE next', 'DROP TABLE items')).toEqual(['SQLITE_ERROR', 'OK']);
});

test("a failed step of Sequelize's rebuild leaves the table as it was", async () => {
  const { codes } = open();
  await codes(...SEQUELIZE_START, 'CREATE TABLE `t` (id INTEGER PRIMARY KEY, a NOT NULL)');
  expect(await codes('INSERT INTO child VALUES (1)')).toEqual(['OK']);
  expect(await codes('INSERT INTO `t` (id) SELECT `id` FROM `t_backup`;')).toEqual([
    'SQLITE_CONSTRAINT',
  ]);
  expect([await client.query('SELECT * FROM t'), await count('child')]).toEqual([[{ id: 1 }], 2]);
});

test('close reports a rebuild that was left unfinished', async () => {
  const { codes, close } = open();
  await codes(...SEQUELIZE_START);
  await expect(close()).rejects.toMatchObject({ code: 'SQLITE_CONSTRAINT' });
  expect([await count('t'), await count('child')]).toEqual([1, 1]);
});

test('an error without a callback is an event of the statement, or else of the database', async () => {
  const { db } = open();
  const heard: string[] = [];
  db.on('error', ({ code }) => heard.push(`database ${code}`)).run('SELEC');
  const statement = db.prepare('INSERT INTO t VALUES (1)');
  statement.on('error', ({ code }) => heard.push(`statement ${code}`)).run();
  await new Promise((done) => db.wait(done));
  expect(heard).toEqual(['database SQLITE_ERROR', 'statement SQLITE_CONSTRAINT']);
});

test('verbose adds the stack of the call, without its values', async () => {
  const db = new (createDriver(client).verbose().Database)('quorlite');
  function theCaller(done: (error: Error | null) => void): void {
    db.run('SELECT ? FROM missing', 'a secret', done);
  }
  const { stack } = (await new Promise<Error | null>(theCaller))!;
  expect(stack).toContain('theCaller');
  expect(stack).not.toContain('a secret');
});

test('files, temporary databases and unknown options are rejected', async () => {
  const { Database: Bound } = createDriver(client);
  const errors = [
    new Promise((done) => new Database('app.db', done)),
    ...['', ':memory:', 'file:a?mode=memory'].map(
      (name) => new Promise((done) => new Bound(name, done)),
    ),
  ];
  for (const error of errors) expect(await error).toMatchObject({ code: 'SQLITE_CANTOPEN' });
  const bad = expect.objectContaining({ code: 'BAD_REQUEST' });
  expect(() => createDriver(client, { paralel: true } as never)).toThrow(bad);
  expect(() => createDriver('http://127.0.0.1' as never)).toThrow(bad);
  const misuse = expect.objectContaining({ code: 'SQLITE_MISUSE' });
  expect(() => new Database(client).on('change', () => {})).toThrow(misuse);
});
