/** Counters in the state machine, alone and with SQL. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  applyEntry,
  applyNext,
  applyOne,
  entryOf,
  failure,
  MemoryCheckpoint,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import { EMPTY_MEMBERSHIP } from '../../wire/membership.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { ADD, DELETE, GET, LIST, SET } from '../../wire/modules/counters.ts';
import type { CallStatement, Operation, Statement } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { SqlInput, SqlValue } from '../../wire/value.ts';
import type { StateMachine } from '../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  raiseLevel(machine);
});
afterEach(() => machine.close());

function call({ code }: ModuleOperation, ...params: SqlInput[]): Operation {
  return { op: 'call', code, params };
}

function part({ name }: ModuleOperation, ...params: SqlInput[]): CallStatement {
  return { sql: name, params, call: true };
}

function txn(...statements: (Statement | CallStatement)[]): Operation {
  return { op: 'txn', statements };
}

/** The value that an operation returned, and whether it changed anything. */
function changeOf(outcome: CommandOutcome | undefined): [SqlValue, boolean] {
  const result = resultOf(outcome);
  if (result.type !== 'statement') throw new Error(result.type);
  return [result.result.rows![0]![0]!, result.result.rowsAffected === 1];
}

function read(name: string, from: StateMachine = machine): SqlValue {
  return from.readModule(GET.name, [name]).rows[0]![0]!;
}

/** Applies operations at a replicated time. */
function applyAt(elapsed: number, ...operations: Operation[]): CommandOutcome[] {
  return applyEntry(machine, entryOf({ index: machine.applied.index + 1, elapsed }, operations));
}

function restarted(): StateMachine {
  const cut = machine.cut(0, EMPTY_MEMBERSHIP);
  return openTestMachine({ checkpoint: new MemoryCheckpoint().add(cut).content() });
}

describe('a counter', () => {
  it('starts at 0, and can be added to, set and deleted', () => {
    expect(read('hits')).toBe(0);
    expect(changeOf(applyOne(machine, call(ADD, 'hits')))).toEqual([1, true]);
    expect(changeOf(applyOne(machine, call(ADD, 'hits', -5)))).toEqual([-4, true]);
    expect(changeOf(applyOne(machine, call(SET, 'hits', 40)))).toEqual([40, true]);
    expect(read('hits')).toBe(40);
    expect(changeOf(applyOne(machine, call(DELETE, 'hits')))).toEqual([0, true]);
    expect(changeOf(applyOne(machine, call(DELETE, 'hits')))).toEqual([0, false]);
    expect(read('hits')).toBe(0);
  });

  it('holds 64 bits exactly, and refuses more', () => {
    const most = 2n ** 63n - 1n;
    expect(changeOf(applyOne(machine, call(SET, 'n', 2n ** 53n)))).toEqual([2n ** 53n, true]);
    expect(changeOf(applyOne(machine, call(ADD, 'n')))).toEqual([2n ** 53n + 1n, true]);
    expect(changeOf(applyOne(machine, call(SET, 'n', most)))).toEqual([most, true]);
    expect(applyOne(machine, call(ADD, 'n'))).toMatchObject(failure('COUNTER_OVERFLOW'));
    expect(applyOne(machine, call(ADD, 'n', 1, null, 0))).toMatchObject(
      failure('COUNTER_OVERFLOW'),
    );
    expect(changeOf(applyOne(machine, call(ADD, 'n', 1, null, null, 9)))).toEqual([most, false]);
    expect(read('n')).toBe(most);
  });

  it('is listed by name until it expires', () => {
    const names = Array.from({ length: 250 }, (_, i) => `n${(i * 77) % 250}`);
    applyAt(0, ...names.map((name) => call(SET, name, 1)), call(SET, 'short', 2, 10));
    const list = (...args: SqlInput[]) =>
      machine.readModule(LIST.name, args).rows.map(([name]) => name);
    const sorted = names.toSorted();
    expect(list('n')).toEqual(sorted.slice(0, 100));
    expect(list('n', sorted[99]!, 7)).toEqual(sorted.slice(100, 107));
    expect(list(null, sorted[248]!)).toEqual([sorted[249], 'short']);
    expect(machine.readModule(LIST.name, ['s']).rows).toEqual([['short', 2]]);
    applyAt(10, { op: 'tick' });
    expect(list('s')).toEqual([]);
    expect(() => list('n', null, 1001)).toThrow('limit is a whole number from 1 to 1000');
    expect(() => list(5)).toThrow('prefix and after are texts');
  });

  it('stays within bounds, and reports when it did not change', () => {
    const take = call(ADD, 'stock', -1, null, 0);
    expect(changeOf(applyOne(machine, take))).toEqual([0, false]);
    applyOne(machine, call(SET, 'stock', 1));
    expect(changeOf(applyOne(machine, take))).toEqual([0, true]);
    expect(changeOf(applyOne(machine, take))).toEqual([0, false]);
  });

  it('expires after its initial TTL, which add does not extend', () => {
    const hit = call(ADD, 'ip', 1, 1000);
    expect(changeOf(applyAt(5000, hit)[0])).toEqual([1, true]);
    expect(machine.nextExpiry()).toBe(6000);
    expect(changeOf(applyAt(5999, hit)[0])).toEqual([2, true]);
    expect(read('ip')).toBe(2);
    applyAt(6000, { op: 'tick' });
    expect(read('ip')).toBe(0);
    expect(changeOf(applyAt(9000, hit)[0])).toEqual([1, true]);
    expect(changeOf(applyAt(10_000, hit, hit)[1])).toEqual([2, true]);
    expect(machine.nextExpiry()).toBe(11_000);
  });

  it.each([
    [[''], 'name'],
    [['x'.repeat(513)], 'name'],
    [[5], 'name'],
    [['x', 1.5], 'integer'],
    [['x', '1'], 'integer'],
    [['x', 1, 0], 'ttlMs'],
    [['x', 1, 1.5], 'ttlMs'],
    [['x', 1, null, 2, 1], 'min'],
  ])('refuses %j', (args, words) => {
    const outcome = applyOne(machine, call(ADD, ...args));
    expect(outcome).toMatchObject(failure('BAD_REQUEST'));
    expect(String((outcome as { error?: unknown }).error)).toContain(words);
  });

  it('can have any name, and their number is limited by the setting', () => {
    applyOne(machine, { op: 'settings', patch: { counters: 2 } });
    for (const name of ['<b>&\u0000"\'', '../😀']) {
      expect(changeOf(applyOne(machine, call(ADD, name)))).toEqual([1, true]);
    }
    const full = failure('OVERLOADED', { retryable: false });
    expect(applyOne(machine, call(ADD, 'third'))).toMatchObject(full);
    const [, again] = applyNext(machine, call(DELETE, '../😀'), call(ADD, 'third'));
    expect(changeOf(again)).toEqual([1, true]);
    expect(applyOne(machine, call(SET, 'fourth', 1))).toMatchObject(full);
    expect(machine.stats()).toMatchObject({ counters: 2 });
  });
});

describe('counters and SQL', () => {
  beforeEach(() => void run(machine, 'CREATE TABLE t (a INTEGER PRIMARY KEY)'));

  it('take effect together, and statements may refer to the result of a counter', () => {
    const number = { $ref: { statement: 0, column: 'value' } };
    const insert = { sql: 'INSERT INTO t VALUES (?)', params: [number] };
    const outcome = applyOne(machine, txn(part(ADD, 'invoice', 7), insert));
    expect(resultOf(outcome)).toMatchObject({
      type: 'statements',
      results: [{ rows: [[7]] }, { rowsAffected: 1 }],
    });
    expect(rowsOf(machine, 'SELECT a FROM t')).toEqual([[7]]);
    expect(read('invoice')).toBe(7);
  });

  it('roll back together when one of them fails', () => {
    applyOne(machine, call(SET, 'stock', 1));
    const taken = part(ADD, 'stock', -1, null, 0);
    const row = { sql: 'INSERT INTO t VALUES (1)' };
    expect(applyOne(machine, txn(taken, row))).toMatchObject({ ok: true });
    expect(applyOne(machine, txn(row, taken))).toMatchObject(
      failure('EXPECTATION_FAILED', { statement: 1 }),
    );
    applyOne(machine, call(SET, 'stock', 5));
    expect(applyOne(machine, txn(taken, taken, row))).toMatchObject(
      failure('SQL_CONSTRAINT', { statement: 2 }),
    );
    expect(read('stock')).toBe(5);
    expect(rowsOf(machine, 'SELECT a FROM t')).toEqual([[1]]);
  });

  it('do not affect the results of later transactions', () => {
    expect(applyOne(machine, txn(part(ADD, 'n', 7)))).toMatchObject({ ok: true });
    const insert = { sql: 'INSERT INTO t VALUES (1)' };
    expect(applyOne(machine, txn(insert))).toMatchObject({
      result: { results: [{ rowsAffected: 1, lastInsertRowid: 1 }] },
    });
    expect(rowsOf(machine, 'SELECT a FROM t')).toEqual([[1]]);
  });

  it('see each other in entry order, even when statements are rerun', () => {
    const next = part(ADD, 'n');
    const outcomes = applyNext(
      machine,
      txn(next, { sql: 'INSERT INTO t VALUES (1)' }),
      call(ADD, 'n', 1),
      txn(next, { sql: 'INSERT INTO t VALUES (1)' }),
      // Aborts the SQLite transaction, so that the commands above are rerun.
      { op: 'execute', sql: 'INSERT OR ROLLBACK INTO t VALUES (1)' },
      txn(next, {
        sql: 'INSERT INTO t VALUES (?)',
        params: [{ $ref: { statement: 0, column: 0 } }],
      }),
      call(ADD, 'n', 1),
    );
    expect(outcomes.map(({ ok }) => ok)).toEqual([true, true, false, false, true, true]);
    expect(changeOf(outcomes[5])).toEqual([4, true]);
    expect(rowsOf(machine, 'SELECT a FROM t')).toEqual([[1], [3]]);
    expect(read('n')).toBe(4);
  });
});

describe('the state of counters', () => {
  it('survives a restart, also as a change since an earlier checkpoint', () => {
    const checkpoint = new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP));
    expect([...checkpoint.content().sections()]).not.toContain('counters');
    const first = machine.applied.index;
    applyAt(100, call(ADD, 'a', 1, 500), call(SET, 'b', -(2n ** 63n)), call(ADD, 'c'));
    checkpoint.add(machine.cut(first, EMPTY_MEMBERSHIP));
    machine.checkpointed(machine.applied.index);
    const second = machine.applied.index;
    applyAt(200, call(DELETE, 'c'));
    checkpoint.add(machine.cut(second, EMPTY_MEMBERSHIP));
    const again = openTestMachine({ checkpoint: checkpoint.content() });
    expect(again.databaseHash()).toBe(machine.databaseHash());
    expect(again.databaseHash()).toContain('+counters:');
    expect(again.nextExpiry()).toBe(600);
    expect(['a', 'b', 'c'].map((name) => read(name, again))).toEqual([1, -(2n ** 63n), 0]);
    again.close();
  });

  it('is part of the hash that replicas compare', () => {
    const before = machine.databaseHash();
    applyOne(machine, call(ADD, 'a'));
    const one = machine.databaseHash();
    applyOne(machine, call(ADD, 'a'));
    expect(new Set([before, one, machine.databaseHash()]).size).toBe(3);
    applyOne(machine, call(DELETE, 'a'));
    expect(machine.databaseHash()).toBe(before);
  });

  it('shares that hash with the settings, from feature level 2', () => {
    const old = openTestMachine();
    const pages = old.databaseHash();
    applyOne(old, { op: 'settings', patch: { keys: 100 } });
    expect(old.databaseHash()).toBe(pages);
    const before = machine.databaseHash();
    applyOne(machine, { op: 'settings', patch: { keys: 100 } });
    expect(machine.databaseHash()).not.toBe(before);
    applyOne(machine, { op: 'settings', patch: { keys: 100_000 } });
    expect(machine.databaseHash()).toBe(before);
    old.close();
  });

  it('reflects a retried command only once', () => {
    applyOne(machine, { op: 'openSession', session: 9 });
    const command = { operation: call(ADD, 'a'), session: 9, sequence: 1 };
    expect(changeOf(applyNext(machine, command, command)[1])).toEqual([1, true]);
    const other = restarted();
    expect(changeOf(applyNext(other, command)[0])).toEqual([1, true]);
    expect(read('a', other)).toBe(1);
    other.close();
  });
});

describe('below feature level 2', () => {
  it('counter operations are refused', () => {
    const old = openTestMachine();
    expect(applyOne(old, call(ADD, 'a'))).toMatchObject(failure('BAD_REQUEST'));
    expect(() => read('a', old)).toThrow(/Quorlite 0.2 or newer on all nodes/);
    expect(old.databaseHash()).not.toContain('counters');
    old.close();
  });
});

it('names that begin with a byte-order mark are the same after a restart', () => {
  applyOne(machine, call(ADD, '\ufeffa', 5));
  run(machine, 'CREATE TABLE "\ufeffb" (a)');
  run(machine, 'INSERT INTO "\ufeffb" VALUES (1)');
  const again = restarted();
  expect([read('\ufeffa', again), read('a', again)]).toEqual([5, 0]);
  expect(again.tableChangedAt('\ufeffb')).toBe(machine.applied.index);
  expect(again.databaseHash()).toBe(machine.databaseHash());
  again.close();
});
