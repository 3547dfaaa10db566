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
  });

  it('the counters of an earlier command are 0 at feature level 7', () => {
    raiseLevel(machine, 7);
    const sql = 'SELECT last_insert_rowid(), changes(), total_changes()';
    expect(run(machine, sql).rows).toEqual([[0, 0, 0]]);
  });

  const UNKNOWN = { code: 'SQL_NOT_ALLOWED', message: expect.stringContaining('RETURNING') };

  it.each([
    ['INSERT INTO b (n) VALUES (last_insert_rowid())'],
    ['INSERT INTO b (n) VALUES ("changes" /* rows */ ( ))'],
    ['INSERT INTO b (n) SELECT total_changes()'],
    ['INSERT INTO b (n) SELECT * FROM latest'],
    ['INSERT INTO linked DEFAULT VALUES'],
    ['CREATE TABLE copied AS SELECT last_insert_rowid()'],
    ['CREATE TABLE copied AS SELECT changes()'],
    ['UPDATE b SET n = 1', 'UPDATE b SET n = last_insert_rowid()'],
    ["INSERT OR IGNORE INTO b (k) VALUES ('x')", 'UPDATE b SET n = last_insert_rowid()'],
    ['INSERT INTO keyed VALUES (1)', 'UPDATE b SET n = last_insert_rowid()'],
    ['INSERT INTO b (n) SELECT * FROM counted'],
    ["INSERT INTO asks (what) VALUES ('changes')"],
    ["INSERT INTO asks (what) VALUES ('total')"],
    ["INSERT INTO asks (what) VALUES ('rowid')"],
    ["PRAGMA quorlite_counters = '1,7'", 'UPDATE b SET n = total_changes()'],
  ])('a counter of an earlier command is refused: %s %s', (...sql) => {
    raiseLevel(machine);
    run(machine, 'CREATE VIEW latest AS SELECT last_insert_rowid()');
    run(machine, 'CREATE TABLE linked (b DEFAULT (last_insert_rowid()))');
    run(machine, 'CREATE VIEW counted AS SELECT changes()');
    run(machine, 'CREATE TABLE keyed (k PRIMARY KEY) WITHOUT ROWID');
    run(machine, 'CREATE TABLE asks (id INTEGER PRIMARY KEY AUTOINCREMENT, what)');
    run(
      machine,
      `CREATE TRIGGER answers BEFORE INSERT ON asks BEGIN UPDATE b SET n = CASE new.what
        WHEN 'changes' THEN changes() WHEN 'total' THEN total_changes() ELSE last_insert_rowid() END; END`,
    );
    const before = machine.databaseHash();
    const outcomes = applyNext(
      machine,
      { op: 'txn', statements: sql.map((one) => ({ sql: one })) },
      { op: 'batch', atomic: true, sql: sql.join(';') },
      execute(sql.at(-1)!),
    );
    expect(outcomes).toMatchObject(Array(3).fill({ ok: false, error: UNKNOWN }));
    expect(machine.databaseHash()).toBe(before);
  });

  it('a read refuses the counters, also in a view', () => {
    raiseLevel(machine);
    run(machine, 'CREATE VIEW counted AS SELECT changes()');
    const limits = { deadlineMs: 1000, maxRows: 1, maxBytes: 100 };
    for (const what of ['last_insert_rowid()', 'total_changes()', '* FROM counted'])
      expect(() => machine.readNow({ sql: `SELECT ${what}`, ...limits })).toThrow(
        expect.objectContaining(UNKNOWN),
      );
  });

  it('the counters work once the command has written, and in triggers', () => {
    raiseLevel(machine);
    run(
      machine,
      `CREATE TRIGGER noted AFTER INSERT ON a BEGIN
        UPDATE b SET n = last_insert_rowid() + 1; UPDATE b SET n = n + changes(); END`,
    );
    run(machine, 'INSERT INTO a VALUES (0)');
    expect(run(machine, 'SELECT n FROM b').rows).toEqual([[2]]);
    const returning = "INSERT INTO b (k) VALUES ('changes()') RETURNING last_insert_rowid()";
    expect(run(machine, returning).rows).toEqual([[8]]);
    const sql = `INSERT INTO b (id) VALUES (0); INSERT OR IGNORE INTO b (k) VALUES ('x');
      SELECT changes(), last_insert_rowid(), total_changes()`;
    expect(applyNext(machine, { op: 'batch', atomic: true, sql })).toMatchObject([
      { result: { results: [{}, {}, { rows: [[0, 0, 1]] }] } },
    ]);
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
