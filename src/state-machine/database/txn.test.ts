import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { engineUnderTest } from '../../../test/support/engine.ts';
import {
  applyNext,
  applyOne,
  execute,
  failure,
  openTestMachine,
  resultOf,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { StateMachine } from '../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, a, b)');
});
afterEach(() => machine.close());

const apply = (operation: Operation): CommandOutcome => applyOne(machine, operation);

describe('txn', () => {
  it('passes values on, runs many, joins rows and counts', () => {
    const outcome = apply({
      op: 'txn',
      statements: [
        { sql: 'INSERT INTO t (a) VALUES (?) RETURNING id, a AS name', many: [['x'], ['y']] },
        {
          sql: 'INSERT INTO t (a, b) VALUES (:name, :id)',
          params: {
            name: { $ref: { statement: 0, column: 'name', row: 1 } },
            id: { $ref: { statement: 0, column: 0 } },
          },
        },
        { sql: 'SELECT a, b FROM t WHERE id = 3', expect: { rows: 1, minRows: 1 } },
      ],
    });
    expect(resultOf(outcome)).toMatchObject({
      results: [
        {
          rowsAffected: 2,
          rows: [
            [1, 'x'],
            [2, 'y'],
          ],
        },
        { lastInsertRowid: 3 },
        { rows: [['y', 1]] },
      ],
    });
  });

  it.each<[string, object, number]>([
    ['statement', { statement: 1, column: 0 }, 1],
    ['no rows', { statement: 0, column: 0, row: 3 }, 1],
    ['column', { statement: 0, column: 'nope' }, 1],
    ['column number', { statement: 0, column: 9 }, 1],
  ])('a reference to a missing %s', (_, $ref, statement) => {
    const params = [{ $ref: $ref as { statement: number; column: number } }];
    const outcome = apply({
      op: 'txn',
      statements: [{ sql: 'SELECT 1' }, { sql: 'INSERT INTO t (a) VALUES (?)', params }],
    });
    const code = 'row' in $ref ? 'NO_ROWS' : 'BAD_REQUEST';
    expect(outcome).toMatchObject(failure(code, { statement }));
  });

  it.each([{ rowsAffected: 2 }, { minRowsAffected: 2 }, { rows: 1 }, { minRows: 1 }])(
    'rolls back when %j does not hold',
    (expected) => {
      const outcome = apply({
        op: 'txn',
        statements: [
          { sql: 'INSERT INTO t (a) VALUES (1)' },
          { sql: 'INSERT INTO t (a) VALUES (2)', expect: expected },
        ],
      });
      expect(outcome).toMatchObject(failure('EXPECTATION_FAILED', { statement: 1 }));
      expect(rowsOf(machine, 'SELECT count(*) FROM t')).toEqual([[0]]);
    },
  );

  it('a guard fails if one of its tables changed after its index', () => {
    run(machine, 'CREATE TABLE u (x)');
    run(machine, 'CREATE TABLE log (x)');
    run(machine, 'CREATE TRIGGER g AFTER INSERT ON u BEGIN INSERT INTO log VALUES (1); END');
    const index = machine.applied.index;
    const guarded = (...tables: string[]) =>
      apply({ op: 'txn', statements: [{ sql: 'SELECT 1' }], guard: { index, tables } });
    expect(guarded('t', 'u', 'LOG')).toMatchObject({ ok: true });
    run(machine, 'INSERT INTO u VALUES (1)');
    expect(machine.tableChangedAt('Log')).toBe(index + 2);
    expect(guarded('t')).toMatchObject({ ok: true });
    expect(guarded('t', 'u')).toMatchObject(failure('CONFLICT', { retryable: true }));
    expect(guarded('LOG')).toMatchObject(failure('CONFLICT'));
    run(machine, 'CREATE TABLE other (x)');
    expect(guarded('t')).toMatchObject(failure('CONFLICT'));
  });

  it('a guard that held is not checked again in a redo', () => {
    run(machine, 'INSERT INTO t (id) VALUES (1)');
    const { index } = machine.applied;
    const guard = { index, tables: ['t'] };
    const outcomes = applyNext(
      machine,
      { op: 'txn', statements: [{ sql: 'INSERT INTO t (id) VALUES (5)' }], guard },
      execute('INSERT INTO t (id) VALUES (2)'),
      execute('INSERT OR ROLLBACK INTO t (id) VALUES (1)'),
      { op: 'txn', statements: [{ sql: 'DELETE FROM t' }], guard },
    );
    expect(outcomes).toMatchObject([
      { ok: true },
      { ok: true },
      failure('SQL_CONSTRAINT'),
      failure('CONFLICT'),
    ]);
    expect(rowsOf(machine, 'SELECT id FROM t')).toEqual([[1], [2], [5]]);
  });

  it('a guard that could never fail is rejected', () => {
    run(machine, 'CREATE VIEW seen AS SELECT id FROM t');
    run(machine, 'CREATE TABLE "od""d.name" (x)');
    const { index } = machine.applied;
    const guarded = (at: number, ...tables: string[]) =>
      apply({ op: 'txn', statements: [{ sql: 'SELECT 1' }], guard: { index: at, tables } });
    const mistake = (message: string) =>
      failure('BAD_REQUEST', { outcome: 'not-applied', message: expect.stringContaining(message) });
    for (const table of ['unknown', 'main.t', '', 't; DROP TABLE t', '"t"', '\0']) {
      expect(guarded(index, 't', table), table).toMatchObject(mistake('guard.tables: '));
    }
    expect(guarded(1e9, 't')).toMatchObject(mistake('guard.index 1000000000 is beyond the log'));
    expect(guarded(machine.applied.index + 1)).toMatchObject(mistake('beyond the log'));
    expect(guarded(machine.applied.index, 'T', 'seen', 'od"d.name', 'sqlite_schema')).toMatchObject(
      {
        ok: true,
      },
    );
    run(machine, 'INSERT INTO t (id) VALUES (77)');
    expect(guarded(index, 'seen')).toMatchObject(failure('CONFLICT'));
    run(machine, 'DROP TABLE "od""d.name"');
    expect(guarded(index, 'od"d.name')).toMatchObject(failure('CONFLICT'));
    expect(guarded(machine.applied.index, 'od"d.name')).toMatchObject(mistake('no such table'));
  });

  it('the tables of a read are valid in a guard', () => {
    run(machine, 'CREATE VIEW v AS SELECT t.id FROM t');
    const { fts5 } = engineUnderTest().capabilities;
    if (fts5) run(machine, 'CREATE VIRTUAL TABLE words USING fts5(w)');
    const { index } = machine.applied;
    const reads = [
      'SELECT count(*) FROM v',
      'WITH c(x) AS (VALUES (1)) SELECT count(*) FROM c',
      'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 3) SELECT count(*) FROM c, t',
      "SELECT value FROM json_each('[1]')",
      "SELECT * FROM pragma_table_info('t')",
      ...(fts5 ? ["SELECT * FROM words WHERE words MATCH 'x'"] : []),
      'SELECT name FROM sqlite_schema',
      'SELECT 1',
      'PRAGMA table_info(t)',
    ];
    for (const sql of reads) {
      const guard = { index, tables: machine.tablesRead(sql) };
      const outcome = apply({ op: 'txn', statements: [{ sql: 'SELECT 1' }], guard });
      expect(outcome, sql).toMatchObject({ ok: true });
    }
  });

  it('a guard sees changes of a schema made in the same entry, and those of scripts', () => {
    const index = machine.applied.index;
    const guard = { index, tables: ['t'] };
    const guarded: Operation = { op: 'txn', statements: [{ sql: 'SELECT 1' }], guard };
    const batch: Operation = {
      op: 'batch',
      atomic: true,
      sql: 'CREATE TABLE w (x); DELETE FROM w',
    };
    expect(applyNext(machine, guarded, batch, guarded)).toMatchObject([
      { ok: true },
      { ok: true },
      failure('CONFLICT'),
    ]);
    expect(machine.tableChangedAt('w')).toBe(index + 1);
    expect(apply(guarded)).toMatchObject(failure('CONFLICT'));
  });

  it('tablesRead reports the tables of a read', () => {
    run(machine, 'CREATE VIEW v AS SELECT t.id FROM t');
    expect(machine.tablesRead('SELECT * FROM V').sort()).toEqual(expect.arrayContaining(['t']));
    expect(machine.tablesRead('SELECT count(*) FROM T')).toContain('t');
  });
});
