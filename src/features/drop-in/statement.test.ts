/** Memory connections have no replicator. `test/compat/upgrade/sqlite-changes.test.ts` covers the cluster's databases. */
import { inspect } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { Database } from './better-sqlite3/database.ts';
import { DatabaseSync } from './node-sqlite/database.ts';

const OVERSIZED = 'INSERT INTO t VALUES (zeroblob(3e9))';
const NEXT = 'INSERT INTO t VALUES (2)';

function open(): DatabaseSync {
  const db = new DatabaseSync(':memory:');
  onTestFinished(() => db.close());
  db.exec('CREATE TABLE t (a)');
  return db;
}

test.each<[string, (db: DatabaseSync) => unknown]>([
  ['ROLLBACK', (db) => db.exec('ROLLBACK')],
  ['a failed COMMIT', (db) => expect(() => db.exec('COMMIT')).toThrow('no transaction')],
  ['another transaction', (db) => db.exec('BEGIN; COMMIT')],
])('after SQLITE_TOOBIG has ended a transaction, statements fail until %s', (_, notice) => {
  const db = open();
  db.exec('BEGIN; INSERT INTO t VALUES (1)');
  expect(() => db.exec(OVERSIZED)).toThrow('too big');
  expect(db.isTransaction).toBe(true);
  expect(() => db.prepare('SELECT a FROM t').all()).toThrow('run ROLLBACK');
  expect(() => db.exec(NEXT)).toThrow('run ROLLBACK');
  notice(db);
  expect(db.isTransaction).toBe(false);
  db.exec(NEXT);
  expect(db.prepare('SELECT a FROM t').all()).toEqual([{ a: 2 }]);
});

test('the savepoint that opened it ends such a transaction, and an inner one of that name does not', () => {
  const db = open();
  db.exec('BEGIN; SAVEPOINT s; COMMIT');
  db.exec('SAVEPOINT s; INSERT INTO t VALUES (1); SAVEPOINT s; RELEASE s; SAVEPOINT s');
  expect(() => db.exec(OVERSIZED)).toThrow('too big');
  db.exec('ROLLBACK TO s; RELEASE s');
  expect(() => db.exec(NEXT)).toThrow('run ROLLBACK');
  expect(() => db.exec('RELEASE s')).toThrow('no such savepoint');
  db.exec(NEXT);
  expect(db.prepare('SELECT a FROM t').all()).toEqual([{ a: 2 }]);
});

test('logging the connection does not end such a transaction', () => {
  const db = new Database(':memory:');
  onTestFinished(() => void db.close());
  db.exec('CREATE TABLE t (a); BEGIN');
  expect(() => db.exec(OVERSIZED)).toThrow('too big');
  expect(inspect(db)).toContain('inTransaction: true');
  expect(() => db.exec(NEXT)).toThrow('run ROLLBACK');
});

test('other errors, and SQLITE_TOOBIG outside a transaction, do not affect later writes', () => {
  const db = open();
  expect(() => db.exec(OVERSIZED)).toThrow('too big');
  db.exec(NEXT);
  expect(() => db.exec('BEGIN; INSERT OR ROLLBACK INTO t (rowid) VALUES (1)')).toThrow('UNIQUE');
  db.exec(NEXT);
});

test('a transaction function that skips an oversized row commits none of the others', () => {
  const db = new Database(':memory:');
  onTestFinished(() => void db.close());
  db.exec('CREATE TABLE t (a)');
  const one = db.transaction((sql: string) => db.exec(sql));
  const all = db.transaction(() => {
    one(NEXT);
    expect(() => one(OVERSIZED)).toThrow('too big');
    one(NEXT);
  });
  expect(all).toThrow('run ROLLBACK');
  expect(() => one(OVERSIZED)).toThrow('too big');
  one(NEXT);
  expect(db.prepare('SELECT a FROM t').all()).toEqual([{ a: 2 }]);
});

test.each(['', 'BEGIN'])(
  'DROP COLUMN runs beside an iterator, which keeps its rows (%s)',
  (begin) => {
    const db = open();
    db.exec(
      `CREATE TABLE wide (a, b, c); INSERT INTO wide VALUES (1, 2, 3), (4, 5, 6), (7, 8, 9); ${begin}`,
    );
    const rows = db.prepare('SELECT b FROM wide').iterate();
    rows.next();
    db.exec('ALTER TABLE wide DROP COLUMN a');
    expect([...rows]).toEqual([{ b: 5 }, { b: 8 }]);
  },
);
