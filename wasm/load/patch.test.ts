import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { all, CommandHost, limits } from '../../test/support/conformance/engine-support.ts';
import { openLocal } from '../../test/support/local-connections.ts';
import { loadUnpatchedEngine } from '../../test/support/unpatched-engine.ts';
import type { Engine } from '../engine.ts';
import { withFastReads } from '../fast/engine.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';
import type { PageStore } from '../page-store.ts';
import { loadFastModule, loadSqliteEngine } from './node.ts';
import { patch } from './patch.ts';
import { loadPreviousEngine, previousPath } from './previous-node.ts';

const PREVIOUS = loadPreviousEngine();
const CURRENT = loadSqliteEngine();
const FAST = await withFastReads(CURRENT, loadFastModule);
const UNPATCHED = await loadUnpatchedEngine();
const CHECK = 'PRAGMA integrity_check';
const VALUES = "VALUES (-0.0), ('-0.0'), (0.0 * -1), (ceil(-0.2)), (0.0), (-1.0)";

function newStore(): PageStore {
  return createMemoryPageStore({ maxBytes: 2 ** 24 });
}

function write(engine: Engine, statements: string[], store = newStore()): PageStore {
  const writer = engine.openWriter(store, new CommandHost(), limits());
  for (const sql of statements) writer.exec(sql);
  writer.close();
  return store;
}

function read(engine: Engine, store: PageStore, sql: string): unknown {
  return all(engine.openReaders(store, new CommandHost(), limits()).openReader(), sql);
}

test('another build cannot be patched', () => {
  expect(() => patch(readFileSync(previousPath()))).toThrow('SHA-256');
});

test('the official file is another engine', () => {
  expect(UNPATCHED.id.hash).not.toBe(CURRENT.id.hash);
});

describe('negative zero', () => {
  test.each([
    '(a, b INTEGER AS (a), c REAL AS (a))',
    '(a INTEGER, b NUMERIC DEFAULT -0.0, c REAL AS (-0.0) STORED)',
    '(a REAL, b BLOB DEFAULT -0.0, c TEXT DEFAULT (0.0 * -1))',
    '(a INTEGER, b REAL DEFAULT -0.0, c ANY DEFAULT -0.0) STRICT',
    '(a ANY, b INTEGER AS (a), c INTEGER AS (a) STORED) STRICT',
    '(a INTEGER PRIMARY KEY, b, c)',
  ])('is stored and read as by the previous engine in %s', (columns) => {
    const writes = [`CREATE TABLE t ${columns}`, `REPLACE INTO t (a) ${VALUES}`];
    const query = 'SELECT *, typeof(a), typeof(b), typeof(c), -0.0 FROM t';
    const expected = read(PREVIOUS, write(PREVIOUS, writes), query);
    const store = write(CURRENT, writes);
    for (const engine of [CURRENT, FAST]) expect(read(engine, store, query)).toEqual(expected);
    for (const build of ['official', 'drivers'] as const) {
      const local = openLocal(build);
      for (const sql of writes) local.rows(sql);
      expect(local.rows(query, false), build).toEqual(expected);
    }
  });

  test('in a file of unpatched SQLite can be read, found, updated and deleted', () => {
    const store = write(UNPATCHED, [
      'CREATE TABLE t (a INTEGER UNIQUE, b REAL UNIQUE, c, g INTEGER AS (a) UNIQUE)',
      'CREATE TABLE k (a INTEGER PRIMARY KEY, b REAL UNIQUE, c) WITHOUT ROWID',
      'INSERT INTO t VALUES (-0.0, -0.0, 1)',
      'INSERT INTO k VALUES (-0.0, -0.0, 1)',
    ]);
    for (const table of ['t', 'k']) {
      expect(read(CURRENT, store, `SELECT a, b FROM ${table} WHERE a = 0`)).toEqual([[-0, -0]]);
      for (const sql of [
        'SELECT 1',
        `UPDATE ${table} SET c = 2`,
        `DELETE FROM ${table} WHERE b = 0`,
      ]) {
        write(CURRENT, [sql], store);
        for (const engine of [CURRENT, UNPATCHED])
          expect(read(engine, store, CHECK), sql).toEqual([['ok']]);
      }
      expect(read(CURRENT, store, `SELECT * FROM ${table}`)).toEqual([]);
    }
  });

  test.each([
    ['3.54', PREVIOUS],
    ['3.55', CURRENT],
  ])('in such a file needs a rewrite on %s if an index distinguishes it from 0', (_, engine) => {
    function checkAfter(...statements: string[]): unknown {
      const store = write(UNPATCHED, [
        'CREATE TABLE t (a INTEGER, b)',
        'CREATE INDEX i ON t (typeof(a))',
        'INSERT INTO t VALUES (-0.0, 1)',
      ]);
      return read(engine, write(engine, statements, store), CHECK);
    }
    const update = 'UPDATE t SET b = 2';
    expect(checkAfter(update)).not.toEqual([['ok']]);
    expect(checkAfter('UPDATE t SET a = 0 WHERE a = 0', update)).toEqual([['ok']]);
  });
});

test.each([
  ['3.54', PREVIOUS, false],
  ['3.55', CURRENT, true],
])('on %s, only a rollback after SQLITE_TOOBIG undoes a partial write', (_, engine, rollsBack) => {
  const store = write(engine, ['CREATE TABLE t (a UNIQUE, b)', 'INSERT INTO t VALUES (1, 1)']);
  const writer = engine.openWriter(store, new CommandHost(), limits({ valueBytes: 4096 }));
  writer.exec('BEGIN');
  expect(() => writer.exec('REPLACE INTO t VALUES (1, zeroblob(4096))')).toThrow('too big');
  expect(writer.autocommit()).toBe(rollsBack);
  if (!rollsBack) writer.exec('COMMIT');
  expect(all(writer, 'SELECT * FROM t')).toEqual(rollsBack ? [[1, 1]] : []);
});
