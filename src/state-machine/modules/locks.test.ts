/** Locks in the state machine: mutual exclusion and log order, even when clients die. */

import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  applyEntry,
  applyOne,
  entryOf,
  failure,
  MemoryCheckpoint,
  openTestMachine,
  operationBytes,
  raiseLevel,
  resultOf,
  rowsOf,
} from '../../../test/support/entries.ts';
import { EMPTY_MEMBERSHIP } from '../../wire/membership.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { fencingStatement, HOLD } from '../../wire/modules/locks/fencing.ts';
import { ACQUIRE, LIST, RELEASE, RENEW, TURN } from '../../wire/modules/locks/operations.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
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

/** The token, and whether it holds the lock. */
function placeOf(outcome: CommandOutcome | undefined): readonly SqlValue[] {
  const result = resultOf(outcome);
  if (result.type !== 'statement') throw new Error(result.type);
  return result.result.rows![0]!.slice(0, 2);
}

/** Applies operations at a replicated time. */
function applyAt(elapsed: number, ...operations: Operation[]): CommandOutcome[] {
  return applyEntry(machine, entryOf({ index: machine.applied.index + 1, elapsed }, operations));
}

function placesAt(elapsed: number, ...operations: Operation[]): (readonly SqlValue[])[] {
  return applyAt(elapsed, ...operations).map(placeOf);
}

/** Token, owner, heldMs, leftMs, number of waiters, and their owners. */
function seen(key: string, from: StateMachine = machine): readonly SqlValue[] | undefined {
  return from.readModule(LIST.name, [key]).rows[0]?.slice(1, 7);
}

function restarted(from: StateMachine = machine): StateMachine {
  const cut = from.cut(0, EMPTY_MEMBERSHIP);
  return openTestMachine({ checkpoint: new MemoryCheckpoint().add(cut).content() });
}

const queue = (owner: string, ttlMs = 100): Operation => call(ACQUIRE, 'job', ttlMs, true, owner);

describe('a lock', () => {
  it('has one holder; others are refused, or wait in the order of the log', () => {
    const tries = applyAt(0, call(ACQUIRE, 'job', 100), call(ACQUIRE, 'job', 100, false, 'b'));
    expect(placeOf(tries[0])).toEqual([1, 1]);
    expect(tries[1]).toMatchObject(failure('LOCK_HELD'));
    expect(placesAt(10, queue('c'), queue('d'))).toEqual([
      [2, 0],
      [3, 0],
    ]);
    expect(seen('job')).toEqual([1, '', 10, 90, 2, '["c","d"]']);
    expect(placesAt(20, call(RELEASE, 'job', 1), call(RENEW, 'job', 2))).toEqual([
      [1, 0],
      [2, 1],
    ]);
    expect(seen('job')).toEqual([2, 'c', 0, 100, 1, '["d"]']);
    expect(applyOne(machine, call(RELEASE, 'job', 1))).toMatchObject(failure('LOCK_LOST'));
    applyAt(30, call(RELEASE, 'job', 3), call(RELEASE, 'job', 2));
    expect(seen('job')).toBe(undefined);
    // A fencing token is never reused.
    expect(placesAt(40, call(ACQUIRE, 'other', 100))).toEqual([[4, 1]]);
  });

  it('passes to the next waiter when its lease expires, without any request', () => {
    placesAt(0, queue('dead'), queue('dead, too', 50), queue('alive'), queue('last'));
    applyAt(60, call(RENEW, 'job', 3), call(RENEW, 'job', 4));
    expect(machine.nextExpiry()).toBe(100);
    applyAt(100, { op: 'tick' });
    expect(seen('job')).toEqual([3, 'alive', 0, 60, 1, '["last"]']);
    expect(applyOne(machine, call(RENEW, 'job', 1))).toMatchObject(failure('LOCK_LOST'));
    expect(applyOne(machine, call(RENEW, 'job', 2))).toMatchObject(failure('LOCK_LOST'));
  });

  it('stays with a holder that renews it, and takes the new TTL', () => {
    placesAt(0, queue('a'), queue('b'));
    expect(placesAt(90, call(RENEW, 'job', 1, 500), call(RENEW, 'job', 2))).toEqual([
      [1, 1],
      [2, 0],
    ]);
    applyAt(180, call(RENEW, 'job', 2));
    expect(seen('job')?.slice(0, 4)).toEqual([1, 'a', 180, 410]);
  });

  it('keeps its queue when the clock jumps by an hour: the leases of waiters restart', () => {
    placesAt(0, queue('a'), queue('b'), queue('c'));
    applyAt(50, call(RENEW, 'job', 2), call(RENEW, 'job', 3));
    const late = placesAt(3_600_000, call(RENEW, 'job', 3), call(RENEW, 'job', 2));
    expect(late).toEqual([
      [3, 0],
      [2, 1],
    ]);
    expect(seen('job')).toEqual([2, 'b', 0, 100, 1, '["c"]']);
  });

  it('is the condition of a transaction', () => {
    const insert = { sql: 'INSERT INTO t VALUES (1)' };
    const under = (token: number): Operation => ({
      op: 'txn',
      statements: [insert, fencingStatement({ key: 'job', token })],
    });
    applyOne(machine, { op: 'execute', sql: 'CREATE TABLE t (n)' });
    placesAt(0, queue('a'), queue('b'));
    expect(applyOne(machine, under(1))).toMatchObject({ ok: true });
    const waits = applyOne(machine, under(2));
    expect(waits).toMatchObject(failure('LOCK_LOST'));
    expect(waits).not.toHaveProperty('error.statement');
    const [, lost, held] = applyAt(200, call(HOLD, 'none', 1), under(1), under(2));
    expect(lost).toMatchObject(failure('LOCK_LOST'));
    expect(held).toMatchObject(failure('LOCK_LOST'));
    expect(rowsOf(machine, 'SELECT count(*) FROM t')).toEqual([[1]]);
  });

  describe.each(['batch', 'migrate'] as const)('as the condition of a %s', (op) => {
    function under(token: number, id: number): Operation {
      const sql = `CREATE TABLE t${id} (n)`;
      const lock = { key: 'job', token };
      if (op === 'batch') return { op, sql, atomic: false, lock };
      return { op, migrations: [{ id, name: 'table', sql }], lock };
    }
    const TABLES = "SELECT name FROM sqlite_schema WHERE name GLOB 't*'";

    it('is checked at the position of the write in its entry', () => {
      placesAt(0, queue('a'), queue('b'));
      const outcomes = applyAt(1, under(1, 1), call(RELEASE, 'job', 1), under(1, 2), under(2, 3));
      expect(outcomes).toMatchObject([
        { ok: true },
        { ok: true },
        failure('LOCK_LOST'),
        { ok: true },
      ]);
      expect(rowsOf(machine, TABLES)).toEqual([['t1'], ['t3']]);
    });

    it('is malformed below its feature level, as it is for release 0.7', () => {
      machine.close();
      machine = openTestMachine();
      raiseLevel(machine, Since.fencedWrites - 1);
      placesAt(0, queue('a'));
      expect(() => machine.validate(operationBytes(under(1, 1)))).toThrow('needs Quorlite 0.8');
      expect(applyAt(1, under(1, 1))).toMatchObject([failure('BAD_REQUEST')]);
      expect(rowsOf(machine, TABLES)).toEqual([]);
    });
  });

  it('wakes a waiter when it becomes the holder', () => {
    placesAt(0, queue('a'), queue('b'));
    const look = () => machine.readModule(TURN.name, ['job', 2, 5000]);
    const { rows, pending } = look();
    expect(rows).toEqual([[2, 0, 100]]);
    expect(pending?.waitMs).toBe(5000);
    applyAt(20, call(RENEW, 'job', 1), call(ACQUIRE, 'other', 100));
    expect(pending?.hasChanged()).toBe(false);
    applyAt(50, call(RELEASE, 'job', 1));
    expect(pending?.hasChanged()).toBe(true);
    expect(look()).toMatchObject({ rows: [[2, 1, 100]], pending: undefined });
    placesAt(50, queue('c'));
    expect(() => machine.readModule(TURN.name, ['job', 4, 0])).toThrow('has been held by "b" for');
    expect(() => machine.readModule(TURN.name, ['job', 1, 5000])).toThrow('token 1 does not hold');
  });

  it('refuses invalid arguments, and too many locks', () => {
    const refused = (...args: [ModuleOperation, ...SqlInput[]]) =>
      expect(() => machine.validate(operationBytes(call(...args)))).toThrow();
    refused(ACQUIRE, '', 100);
    refused(ACQUIRE, 'job');
    refused(ACQUIRE, 'job', 86_400_001);
    refused(ACQUIRE, 'job', 100, true, 'x'.repeat(129));
    refused(RENEW, 'job', null);
    refused(RENEW, 'job', 1, 0);
    refused(TURN, 'job', 1, -1);
    applyOne(machine, { op: 'settings', patch: { locks: 2 } });
    const outcomes = applyAt(0, ...['a', 'b', 'c'].map((key) => call(ACQUIRE, key, 100)));
    expect(outcomes.map(({ ok }) => ok)).toEqual([true, true, false]);
    expect(outcomes[2]).toMatchObject(failure('OVERLOADED'));
    expect(machine.stats()).toMatchObject({ locks: 2 });
    expect(placesAt(200, call(ACQUIRE, 'c', 100))).toEqual([[3, 1]]);
  });

  it('limits its waiters, and drops expired ones', () => {
    placesAt(0, queue('holder', 10_000), ...Array(1000).fill(queue('dead')));
    expect(applyAt(99, queue('late'))[0]).toMatchObject(failure('OVERLOADED'));
    expect(placesAt(100, queue('late'))).toEqual([[1002, 0]]);
    expect(seen('job')?.slice(4)).toEqual([1, '["late"]']);
  });

  it('never has two holders, and fencing tokens increase identically on all replicas', async () => {
    const step = fc.record({
      after: fc.constantFrom(0, 1, 30, 60, 5000),
      restart: fc.boolean(),
      asked: fc.array(fc.tuple(fc.constantFrom(ACQUIRE, RENEW, RELEASE, HOLD), fc.nat(8))),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        machine.close();
        machine = openTestMachine();
        raiseLevel(machine);
        let other = restarted();
        let [elapsed, last, newest] = [0, 0, 0];
        for (const { after, restart, asked } of steps) {
          elapsed += after;
          if (restart) {
            other.close();
            other = restarted();
          }
          const operations = asked.map(([operation, back]) =>
            operation === ACQUIRE
              ? call(ACQUIRE, 'job', 50, back > 2)
              : call(operation, 'job', Math.max(1, newest - back)),
          );
          const entry = entryOf({ index: machine.applied.index + 1, elapsed }, operations);
          const outcomes = applyEntry(machine, entry);
          expect(applyEntry(other, entry)).toEqual(outcomes);
          for (const outcome of outcomes.filter(({ ok }) => ok)) {
            const [token, holds] = placeOf(outcome) as [number, number];
            newest = Math.max(newest, token);
            if (holds === 0) continue;
            expect(token).toBeGreaterThanOrEqual(last);
            last = token;
          }
          expect(other.databaseHash()).toBe(machine.databaseHash());
          expect(other.nextExpiry()).toBe(machine.nextExpiry());
        }
        other.close();
      }),
      { numRuns: 100 },
    );
  });
});

describe('a lock with permits', () => {
  const share = (owner: string, permits: number, ttlMs = 100): Operation =>
    call(ACQUIRE, 'job', ttlMs, true, owner, permits);
  /** Each holder's owner and heldMs. */
  const holders = (from = machine): string[] =>
    from.readModule(LIST.name, ['', null, 1]).rows.map((row) => `${row[2]} ${row[3]}`);

  it('has that many holders with separate leases, and the next waiter replaces any of them', () => {
    applyAt(0, share('a', 2, 900), share('b', 2), share('c', 2, 900), share('d', 2, 900));
    expect(holders()).toEqual(['a 0', 'b 0']);
    const writes = applyAt(1, call(HOLD, 'job', 2), call(HOLD, 'job', 3));
    expect(writes.map(({ ok }) => ok)).toEqual([true, false]);
    applyAt(100, { op: 'tick' });
    expect(holders()).toEqual(['a 100', 'c 0']);
    applyAt(150, call(RELEASE, 'job', 1));
    const other = restarted();
    expect(holders(other)).toEqual(['c 50', 'd 0']);
    other.close();
  });

  it('has no more holders than any of them permits, and an exclusive waiter is not overtaken', () => {
    applyAt(0, share('reader', 9), share('writer', 1), share('late', 9), share('later', 9));
    expect(holders()).toEqual(['reader 0']);
    applyAt(0, call(RELEASE, 'job', 1));
    expect(holders()).toEqual(['writer 0']);
    applyAt(0, call(RELEASE, 'job', 2));
    expect(holders()).toEqual(['late 0', 'later 0']);
  });

  it('is shared again when an exclusive waiter has expired', () => {
    applyAt(0, share('reader', 9, 900), share('dead', 1), share('late', 9, 900));
    expect(placesAt(300, call(RENEW, 'job', 3))).toEqual([[3, 1]]);
  });
});

it('the limit `locks` bounds the waiters of all locks together, also within one entry', () => {
  const wait = (key: string, ttlMs = 100): Operation => call(ACQUIRE, key, ttlMs, true);
  const many = (key: string): Operation[] => Array.from({ length: 801 }, () => wait(key));
  const refused = (outcomes: CommandOutcome[]): number => outcomes.filter(({ ok }) => !ok).length;
  applyAt(0, { op: 'settings', patch: { locks: 100 } });
  expect(refused(applyAt(0, ...many('a'), ...many('b'), ...many('c')))).toBe(400);
  const before = machine;
  machine = restarted();
  before.close();
  const [waiter, holder] = applyAt(1, wait('c'), wait('free', 9000));
  expect(waiter).toMatchObject(failure('OVERLOADED'));
  expect(placeOf(holder)[1]).toBe(1);
  expect(refused(applyAt(2, call(RELEASE, 'a', 2), wait('c'), wait('c')))).toBe(1);
  applyAt(1000, { op: 'tick' });
  applyAt(2000, { op: 'tick' });
  expect(refused(applyAt(2000, ...many('a'), ...many('b'), ...many('c')))).toBe(400);
});
