/** Each statement reports its own rowid and row count, whether it runs alone or with others. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { engineUnderTest } from '../../../test/support/engine.ts';
import {
  applyNext,
  execute,
  openTestMachine,
  raiseLevel,
  resultOf,
  run,
} from '../../../test/support/entries.ts';
import type { OperationResult, StatementResult } from '../../wire/result.ts';
import type { StateMachine } from '../contract.ts';

const { fts5, rtree } = engineUnderTest().capabilities;

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  run(machine, 'CREATE TABLE a (id INTEGER PRIMARY KEY)');
  run(machine, 'CREATE TABLE b (id INTEGER PRIMARY KEY, k UNIQUE, n DEFAULT 0)');
  run(machine, 'CREATE TABLE c (a REFERENCES a ON DELETE CASCADE)');
  run(machine, "INSERT INTO b (id, k) VALUES (7, 'x')");
});
afterEach(() => machine.close());

const INSERT = 'INSERT INTO a VALUES (500)';

/** What the last of some statements reports, sent as a transaction and as a batch. */
function last(...sql: string[]): [id: number | bigint, rows: number] {
  const shown = applyNext(
    machine,
    { op: 'txn', statements: [...sql.map((one) => ({ sql: one })), { sql: 'DELETE FROM a' }] },
    { op: 'batch', atomic: true, sql: sql.join(';') },
  ).map((outcome) => {
    const { results } = resultOf(outcome) as OperationResult & { type: 'statements' };
    const { lastInsertRowid, rowsAffected } = results[sql.length - 1] as StatementResult;
    return [lastInsertRowid, rowsAffected] as [number | bigint, number];
  });
  expect(shown[1]).toEqual(shown[0]);
  return shown[0]!;
}

describe('ids and counts', () => {
  it.each<[sql: string, id: number, rows: number]>([
    ["INSERT OR IGNORE INTO b (k) VALUES ('x')", 0, 0],
    ["INSERT INTO b (k) VALUES ('x') ON CONFLICT DO NOTHING", 0, 0],
    ["INSERT INTO b (k) VALUES ('x') ON CONFLICT DO UPDATE SET n = n + 1", 0, 1],
    ["REPLACE INTO b (id, k) VALUES (500, 'x')", 500, 1],
    ['UPDATE b SET n = 1', 0, 1],
    ['SELECT 1', 0, 0],
    ['CREATE TABLE IF NOT EXISTS d AS SELECT * FROM b', 0, 0],
    ['PRAGMA user_version = 3', 0, 0],
    ['ANALYZE', 0, 0],
    ['REINDEX', 0, 0],
  ])('%s reports id %i and %i rows after another insert', (sql, id, rows) => {
    raiseLevel(machine);
    expect(last(INSERT, sql)).toEqual([id, rows]);
    const [outcome] = applyNext(machine, execute(sql));
    expect(outcome).toMatchObject({ ok: true, result: { result: { lastInsertRowid: id } } });
  });

  it('last_insert_rowid() spans the command, and a repeated id is reported', () => {
    raiseLevel(machine);
    const sql = `${INSERT}; UPDATE b SET n = 1; SELECT last_insert_rowid();
      INSERT INTO b (id) VALUES (last_insert_rowid()); SELECT last_insert_rowid(), changes()`;
    expect(applyNext(machine, { op: 'batch', atomic: true, sql })).toMatchObject([
      {
        result: {
          results: [
            { lastInsertRowid: 500 },
            { lastInsertRowid: 0 },
            { lastInsertRowid: 0, rows: [[500]] },
            { lastInsertRowid: 500 },
            { lastInsertRowid: 0, rows: [[500, 1]] },
          ],
        },
      },
    ]);
    expect(run(machine, 'SELECT last_insert_rowid()').rows).toEqual([[0]]);
  });

  it('many reports the last id that any of its runs inserted', () => {
    raiseLevel(machine);
    const many = [['x'], ['y'], ['x']];
    const ignore = 'INSERT OR IGNORE INTO b (k) VALUES (?)';
    const statements = [{ sql: INSERT }, { sql: ignore, many }, { sql: ignore, many }];
    expect(applyNext(machine, { op: 'txn', statements })).toMatchObject([
      {
        result: {
          results: [
            { lastInsertRowid: 500 },
            { lastInsertRowid: 8, rowsAffected: 1 },
            { lastInsertRowid: 0, rowsAffected: 0 },
          ],
        },
      },
    ]);
  });

  it('schema changes and maintenance report no id and no rows', () => {
    raiseLevel(machine);
    run(machine, INSERT);
    run(machine, 'INSERT INTO c VALUES (500)');
    const none = { rowsAffected: 0, lastInsertRowid: 0 };
    for (const sql of [
      ...(fts5 ? ['CREATE VIRTUAL TABLE f USING fts5(x)', 'DROP TABLE f'] : []),
      ...(rtree ? ['CREATE VIRTUAL TABLE r USING rtree(id, x, y)'] : []),
      'DROP TABLE a',
      'VACUUM',
    ]) {
      expect(run(machine, sql), sql).toEqual(none);
    }
  });

  it('feature level 1 reports the raw SQLite counters', () => {
    expect(last(INSERT, "INSERT OR IGNORE INTO b (k) VALUES ('x')")).toEqual([500, 0]);
    run(machine, 'INSERT INTO c VALUES (500)');
    expect(run(machine, 'DROP TABLE a')).toEqual({ rowsAffected: 1, lastInsertRowid: 0 });
  });
});
