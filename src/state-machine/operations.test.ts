import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  applyNext,
  applyOne,
  execute,
  failure,
  openTestMachine,
  operationBytes,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
  TEST_WALL,
} from '../../test/support/entries.ts';
import type { Operation } from '../wire/operation.ts';
import type { CommandOutcome } from '../wire/result.ts';
import type { Params, SqlInput } from '../wire/value.ts';
import type { StateMachine } from './contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, a, b)');
});
afterEach(() => machine.close());

const apply = (operation: Operation): CommandOutcome => applyOne(machine, operation);

describe('execute', () => {
  it.each([
    [{ valueBytes: 1024 }, 'INSERT INTO t (a) VALUES (hex(zeroblob(600)))', 'valueBytes'],
    [{ patternBytes: 16 }, "SELECT 'a' LIKE 'a pattern of many letters'", 'patternBytes'],
    [{ resultRows: 1 }, 'INSERT INTO t (a) VALUES (1), (2) RETURNING a', 'resultRows'],
  ])('names the setting that a statement exceeded: %j', (patch, sql, name) => {
    expect(apply({ op: 'settings', patch })).toMatchObject({ ok: true });
    const hint = expect.stringContaining(`cluster setting`);
    expect(apply({ op: 'execute', sql })).toMatchObject({ ok: false, error: { hint } });
    expect(JSON.stringify(apply({ op: 'execute', sql }))).toContain(name);
  });

  it.each<[string, Params<SqlInput> | undefined, unknown[]]>([
    ['SELECT ?, ?', [1, 'two'], [1, 'two']],
    ['SELECT ?2, ?1', [1, 2], [2, 1]],
    ['SELECT $2, $1, $2', ['a', 'b'], ['b', 'a', 'b']],
    ['SELECT ?3', [1, 2, 3], [3]],
    ['SELECT :a, @b, $c', { a: 1, '@b': 2, $c: 3 }, [1, 2, 3]],
    ['SELECT :a, $a, :a', { a: 7 }, [7, 7, 7]],
    ['SELECT $1', { 1: 'x' }, ['x']],
    ['SELECT $1x', { '1x': 'x' }, ['x']],
    ['SELECT $99999999', { 99999999: 'x' }, ['x']],
    ['SELECT 1', [], [1]],
    ['SELECT 1', {}, [1]],
    [
      'SELECT ?, ?, ?, ?, ?',
      [null, -5, 2 ** 53, 9007199254740993n, 1.5],
      [null, -5, 2 ** 53, 9007199254740993n, 1.5],
    ],
    ['SELECT typeof(?), typeof(?), typeof(?)', [-0, 1, 2 ** 53], ['real', 'integer', 'real']],
    ['SELECT ?, ?', [new Uint8Array([1, 2]), 'ä€😀'], [new Uint8Array([1, 2]), 'ä€😀']],
  ])('%s (%#)', (sql, params, row) => {
    expect(run(machine, sql, params).rows).toEqual([row]);
    const request = {
      sql,
      params: params as Params<never>,
      deadlineMs: 1000,
      maxRows: 1,
      maxBytes: 1000,
    };
    expect(machine.readNow(request)?.rows).toEqual([row]);
  });

  it.each<[string, Params<SqlInput> | undefined, RegExp]>([
    ['SELECT ?, ?', [1], /2 parameters, 1 given/],
    ['SELECT ?', undefined, /1 parameter, 0 given/],
    ['SELECT 1', [1], /0 parameters, 1 given/],
    ['SELECT ?, ?1', [1], /cannot be mixed/],
    ['SELECT $1, ?', [1, 2], /cannot be mixed/],
    ['SELECT :a', [1], /pass an object/],
    ['SELECT ?', { a: 1 }, /plain \? has no name/],
    ['SELECT :a', { a: 1, b: 2 }, /no parameter named b/],
    ['SELECT :a, :b', { a: 1 }, /no value given for parameter :b/],
    ['SELECT :a', { a: 1, ':a': 2 }, /given twice/],
    ['', undefined, /no statement/],
    ['-- nothing', undefined, /no statement/],
  ])('%s is a bad request (%#)', (sql, params, message) => {
    expect(apply(execute(sql, params))).toMatchObject(
      failure('BAD_REQUEST', { message: expect.stringMatching(message) }),
    );
    const request = {
      sql,
      params: params as Params<never>,
      deadlineMs: 1000,
      maxRows: 1,
      maxBytes: 1000,
    };
    expect(() => machine.readNow(request)).toThrow(message);
  });

  it('reports the offset, error code and message of SQLite', () => {
    expect(apply(execute('SELECT absent FROM t'))).toMatchObject(
      failure('SQL_ERROR', {
        offset: 7,
        message: expect.stringMatching(/^no such column: absent$/),
      }),
    );
    run(machine, 'CREATE UNIQUE INDEX u ON t (a)');
    run(machine, 'INSERT INTO t (a) VALUES (1)');
    expect(apply(execute('INSERT INTO t (a) VALUES (1)'))).toMatchObject(
      failure('SQL_CONSTRAINT', { sqliteCode: 'SQLITE_CONSTRAINT_UNIQUE', retryable: false }),
    );
    expect(apply(execute('SELECT 1; SELECT 2'))).toMatchObject(failure('SQL_ERROR'));
    expect(apply(execute(`SELECT ${'x'.repeat(5000)}`))).toMatchObject(
      failure('SQL_ERROR', { message: expect.stringMatching(/^.{900,1001}$/) }),
    );
  });

  it('counts rows of the statement itself', () => {
    expect(run(machine, 'INSERT INTO t (a) VALUES (1), (2), (3)')).toMatchObject({
      rowsAffected: 3,
    });
    expect(run(machine, 'SELECT 1')).toMatchObject({ rowsAffected: 0, columns: [{ name: '1' }] });
    expect(run(machine, 'UPDATE t SET a = 9 WHERE id > 9')).toMatchObject({ rowsAffected: 0 });
    expect(run(machine, 'CREATE TABLE u AS SELECT * FROM t')).toMatchObject({ rowsAffected: 0 });
    expect(run(machine, 'DELETE FROM t')).toMatchObject({ rowsAffected: 3, lastInsertRowid: 0 });
    expect(run(machine, 'INSERT INTO t (id) VALUES (9223372036854775807)')).toMatchObject({
      lastInsertRowid: 9223372036854775807n,
    });
  });
});

describe('batch', () => {
  const batch = (sql: string, atomic: boolean): Operation => ({ op: 'batch', sql, atomic });

  it('an atomic batch rolls back, and reports the failed statement and its offset', () => {
    expect(
      resultOf(apply(batch('INSERT INTO t (a) VALUES (1); SELECT a FROM t;', true))),
    ).toMatchObject({
      results: [{ rowsAffected: 1 }, { rows: [[1]] }],
    });
    const outcome = apply(batch('INSERT INTO t (a) VALUES (2); SELECT nope FROM t;', true));
    expect(outcome).toMatchObject(failure('SQL_ERROR', { statement: 1, offset: 37 }));
    expect(rowsOf(machine, 'SELECT count(*) FROM t')).toEqual([[1]]);
  });

  it('a non-atomic batch continues after failures, including syntax errors', () => {
    const sql = `;CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END; nonsense 'x;y';
      INSERT INTO nope VALUES (1); INSERT INTO t (a) VALUES (5) -- end`;
    expect(resultOf(apply(batch(sql, false)))).toMatchObject({
      results: [
        { rowsAffected: 0 },
        { error: { code: 'SQL_ERROR', statement: 1 } },
        { error: { code: 'SQL_ERROR', statement: 2 } },
        { rowsAffected: 1 },
      ],
    });
  });

  it('takes no parameters and may be empty', () => {
    expect(apply(batch('SELECT ?', true))).toMatchObject(failure('BAD_REQUEST', { statement: 0 }));
    expect(resultOf(apply(batch(' -- nothing', true)))).toMatchObject({ results: [] });
    expect(resultOf(apply(batch(' ; ;', false)))).toMatchObject({ results: [] });
  });
});

describe('migrate', () => {
  const file = (id: number, sql: string) => ({ id, name: `file ${id}'s`, sql });
  const migrate = (...migrations: { id: number; name: string; sql: string }[]) =>
    apply({ op: 'migrate', migrations });

  it('applies new migrations in id order, and records them', () => {
    expect(
      resultOf(migrate(file(2, 'ALTER TABLE m ADD y'), file(1, 'CREATE TABLE m (x);'))),
    ).toEqual({
      type: 'migrated',
      applied: [
        { id: 1, name: "file 1's" },
        { id: 2, name: "file 2's" },
      ],
      current: 2,
    });
    const again = migrate(file(1, 'CREATE TABLE m (x);'), file(3, ''));
    expect(resultOf(again)).toMatchObject({ applied: [{ id: 3 }], current: 3 });
    expect(resultOf(migrate())).toMatchObject({ applied: [], current: 3 });
    const wall = TEST_WALL + machine.applied.index - 1;
    expect(
      rowsOf(machine, 'SELECT id, name, length(hash), applied_at FROM quorlite_migrations')[2],
    ).toEqual([3, "file 3's", 64, wall]);
  });

  it('accepts a reformatted file, even if an older release applied it', () => {
    const text = 'CREATE TABLE m (x);\nINSERT INTO m VALUES (1);\n';
    const saved = [
      text,
      text.trimEnd(),
      text.replaceAll('\n', '\r\n'),
      `\n\n${text.replace(';', ';  \t')}\n`,
      `\ufeff${text}`,
    ];
    migrate(file(1, text));
    expect(migrate(file(1, saved[2]!))).toMatchObject(failure('MIGRATION_MISMATCH'));
    raiseLevel(machine);
    migrate(file(2, text.replaceAll('m', 'o')));
    for (const sql of saved) {
      const again = migrate(file(1, sql), file(2, sql.replaceAll('m', 'o')));
      expect(resultOf(again)).toMatchObject({ applied: [], current: 2 });
    }
    const laidOut = text.replace(';\n', ';\n\n-- and\n');
    expect(resultOf(migrate(file(1, laidOut)))).toMatchObject({ applied: [], current: 2 });
    expect(migrate(file(1, text.replace('1', '2')))).toMatchObject(failure('MIGRATION_MISMATCH'));
  });

  it('rejects an empty migration by name, before applying any', () => {
    expect(migrate(file(1, '-- soon'))).toMatchObject({ ok: true });
    raiseLevel(machine);
    for (const sql of ['', ' ;\n', '-- nothing yet\n/* … */']) {
      expect(
        migrate(file(1, '-- soon'), file(2, 'CREATE TABLE m (x)'), file(3, sql)),
      ).toMatchObject(
        failure('BAD_REQUEST', { message: 'migration 3 "file 3\'s" holds no statement' }),
      );
    }
    expect(rowsOf(machine, 'SELECT max(id) FROM quorlite_migrations')).toEqual([[1]]);
  });

  it('rejects changed SQL, an out-of-order id and a duplicate id', () => {
    migrate(file(5, 'SELECT 1'));
    expect(migrate(file(5, 'SELECT 2'))).toMatchObject(failure('MIGRATION_MISMATCH'));
    expect(migrate(file(4, 'SELECT 1'))).toMatchObject(failure('MIGRATION_MISMATCH'));
    expect(migrate(file(7, ''), file(7, ''))).toMatchObject(failure('BAD_REQUEST'));
  });

  it('a failing file is rolled back and ends the command; earlier ones stay', () => {
    const bad = 'CREATE TABLE b (x); INSERT OR ROLLBACK INTO a VALUES (1), (1)';
    const outcome = migrate(
      file(1, 'CREATE TABLE a (x UNIQUE)'),
      file(2, bad),
      file(3, 'SELECT 1'),
    );
    expect(outcome).toMatchObject({
      ok: false,
      error: {
        code: 'SQL_CONSTRAINT',
        outcome: 'applied',
        statement: 1,
        message: expect.stringContaining('migration 2 "file 2\'s" failed'),
        hint: expect.stringContaining('migration 1 was applied and stays: mend this one'),
      },
    });
    expect(machine.tableChangedAt('t')).toBe(machine.applied.index);
    expect(rowsOf(machine, 'SELECT group_concat(id) FROM quorlite_migrations')).toEqual([['1']]);
    expect(rowsOf(machine, "SELECT name FROM sqlite_schema WHERE name IN ('a', 'b')")).toEqual([
      ['a'],
    ]);
    expect(migrate(file(2, 'nonsense'))).toMatchObject(
      failure('SQL_ERROR', { statement: 0, offset: 0 }),
    );
  });
});

describe('settings', () => {
  it('change with the next entry and are checked', () => {
    const [changed, sized] = applyNext(
      machine,
      { op: 'settings', patch: { resultRows: 1 } },
      execute('SELECT 1 UNION SELECT 2'),
    );
    expect(changed).toMatchObject({ result: { type: 'settings', settings: { resultRows: 1 } } });
    expect(sized).toMatchObject({ ok: true });
    expect(machine.settings()['resultRows']).toBe(1);
    expect(apply(execute('SELECT 1 UNION SELECT 2'))).toMatchObject(failure('RESULT_TOO_LARGE'));
  });

  it.each<{ [name: string]: number }>([
    { nope: 1 },
    { resultRows: 0 },
    { resultRows: 1.5 },
    { resultRows: Number.NaN },
    { toString: 1 },
    { hardSteps: 2_500 },
    { softMemoryBytes: 255 * 1024 * 1024 },
    { slowSteps: 1000 },
  ])('%j is refused', (patch) => {
    expect(apply({ op: 'settings', patch })).toMatchObject(failure('BAD_REQUEST'));
  });
});

describe('validate', () => {
  it('rejects malformed and oversized operations', () => {
    machine.validate(operationBytes(execute('SELECT ?', [1])));
    expect(() => machine.validate(Uint8Array.of(1, 0, 9))).toThrow(/malformed/);
    expect(() => machine.validate(Uint8Array.of())).toThrow(/malformed/);
    expect(() => machine.validate(Uint8Array.of(1, 0, 1, 0xff, 0))).toThrow(/UTF-8/);
    expect(() => machine.validate(new Uint8Array(17 * 1024 * 1024))).toThrow(
      /a log entry can hold/,
    );
  });
});
