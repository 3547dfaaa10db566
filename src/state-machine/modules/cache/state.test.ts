/** Caches in the state machine, alone and with SQL. */

import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ciOrCampaign } from '../../../../test/support/campaign.ts';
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
} from '../../../../test/support/entries.ts';
import { EMPTY_MEMBERSHIP } from '../../../wire/membership.ts';
import { type CacheChange, cacheCall, GET, KEYS, SET } from '../../../wire/modules/cache.ts';
import type { CallStatement, Operation, Statement } from '../../../wire/operation.ts';
import type { CommandOutcome } from '../../../wire/result.ts';
import type { SqlValue } from '../../../wire/value.ts';
import type { StateMachine } from '../../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  raiseLevel(machine);
});
afterEach(() => machine.close());

function change(what: Partial<CacheChange>, previous: boolean = false): Operation {
  const { operation, params } = cacheCall({ cache: 'c', ...what }, previous);
  return { op: 'call', code: operation.code, params };
}

function part(what: Partial<CacheChange>): CallStatement {
  const { operation, params } = cacheCall({ cache: 'c', ...what });
  return { sql: operation.name, params, call: true };
}

function txn(...statements: (Statement | CallStatement)[]): Operation {
  return { op: 'txn', statements };
}

/** The value and version that an operation returned, and whether it changed anything. */
function answerOf(outcome: CommandOutcome | undefined): unknown[] {
  const result = resultOf(outcome);
  if (result.type !== 'statement') throw new Error(result.type);
  return [...result.result.rows![0]!, result.result.rowsAffected === 1];
}

function read(key: string, from: StateMachine = machine, name: string = 'c'): SqlValue {
  return from.readModule(GET.name, [name, key]).rows[0]![0]!;
}

function applyAt(elapsed: number, ...operations: Operation[]): CommandOutcome[] {
  return applyEntry(machine, entryOf({ index: machine.applied.index + 1, elapsed }, operations));
}

function restored(from: StateMachine): StateMachine {
  const cut = from.cut(0, EMPTY_MEMBERSHIP);
  return openTestMachine({ checkpoint: new MemoryCheckpoint().add(cut).content() });
}

describe('a cache', () => {
  it('holds JSON and bytes, with increasing versions', () => {
    const bytes = Uint8Array.of(0, 255);
    expect(answerOf(applyOne(machine, change({ key: 'a', set: { b: [1] } })))).toEqual([
      null,
      1,
      true,
    ]);
    expect(answerOf(applyOne(machine, change({ key: 'a', set: bytes }, true)))).toEqual([
      '{"b":[1]}',
      2,
      true,
    ]);
    expect(machine.readModule(GET.name, ['c', 'a', 'b', 'a']).rows).toEqual([
      [bytes, 2],
      [null, 0],
      [bytes, 2],
    ]);
    (read('a') as Uint8Array)[0] = 9;
    expect(read('a')).toEqual(bytes);
    expect(answerOf(applyOne(machine, change({ key: 'a', delete: true }, true)))).toEqual([
      bytes,
      0,
      true,
    ]);
    expect(answerOf(applyOne(machine, change({ key: 'a', delete: true })))).toEqual([
      null,
      0,
      false,
    ]);
    expect(answerOf(applyOne(machine, change({ key: 'a', set: null })))).toEqual([null, 3, true]);
    expect(read('a')).toBe('null');
  });

  it('changes only if onlyIf holds', () => {
    const set = (onlyIf: CacheChange['onlyIf']): unknown[] =>
      answerOf(applyOne(machine, change({ key: 'a', set: 1, onlyIf })));
    expect(set('present')).toEqual([null, 0, false]);
    expect(set({ version: 0 })).toEqual([null, 1, true]);
    expect(set('absent')).toEqual([null, 1, false]);
    expect(set({ version: 1 })).toEqual([null, 2, true]);
    expect(set({ version: 1 })).toEqual([null, 2, false]);
    const remove = change({ key: 'a', delete: true, onlyIf: { version: 1 } });
    expect(answerOf(applyOne(machine, remove))).toEqual([null, 2, false]);
    expect(set('present')).toEqual([null, 3, true]);
  });

  it('expires entries to the millisecond; set clears the TTL unless keepTtl is given', () => {
    applyAt(100, change({ key: 'a', set: 1, ttlMs: 50 }), change({ key: 'b', set: 1, ttlMs: 50 }));
    applyAt(120, change({ key: 'a', set: 2 }), change({ key: 'b', set: 2, keepTtl: true }));
    applyAt(130, change({ key: 'n', set: 1, keepTtl: true, ttlMs: 500 }));
    expect(machine.nextExpiry()).toBe(150);
    applyAt(149, { op: 'tick' });
    expect([read('a'), read('b')]).toEqual(['2', '2']);
    applyAt(150, { op: 'tick' });
    expect([read('a'), read('b'), read('n')]).toEqual(['2', null, '1']);
    expect(machine.nextExpiry()).toBe(630);
  });

  it('is cleared in one step, and can be refilled', () => {
    applyNext(machine, change({ key: 'a', set: 1 }), change({ key: 'a', set: 1, cache: 'd' }));
    const [cleared, set] = applyNext(
      machine,
      change({ clear: true }),
      change({ key: 'b', set: 2 }),
    );
    expect([answerOf(cleared), answerOf(set)]).toEqual([
      [null, 0, true],
      [null, 3, true],
    ]);
    expect([read('a'), read('b'), read('a', machine, 'd')]).toEqual([null, '2', '1']);
    expect(machine.stats()).toMatchObject({ cache_entries: 2, cache_evictions_total: 0 });
  });

  it('lists only its own keys', () => {
    const keys = (...args: SqlValue[]) =>
      machine.readModule(KEYS.name, args).rows.map(([key]) => key);
    expect(keys('c')).toEqual([]);
    for (const key of ['b:2', 'a', 'b:1', 'b:3']) applyOne(machine, change({ key, set: 1 }));
    applyOne(machine, change({ cache: 'd', key: 'a', set: 1 }));
    expect(keys('c')).toEqual(['a', 'b:1', 'b:2', 'b:3']);
    expect(keys('c', 'b:', 'b:1', 1)).toEqual(['b:2']);
    expect(keys('d', null, 'a')).toEqual([]);
    applyOne(machine, change({ clear: true }));
    applyOne(machine, change({ key: 'z', set: 1 }));
    expect(keys('c')).toEqual(['z']);
    expect(machine.stats()).toMatchObject({ cache_hits_total: 0, cache_misses_total: 0 });
  });

  it('evicts the least recently written entry above cacheBytes', () => {
    applyOne(machine, { op: 'settings', patch: { cacheBytes: 64 * 1024 } });
    const large = 'x'.repeat(30_000);
    for (const key of ['a', 'b', 'a', 'c']) applyOne(machine, change({ key, set: large }));
    expect(['a', 'b', 'c'].map((key) => read(key) !== null)).toEqual([true, false, true]);
    expect(machine.stats()).toMatchObject({ cache_entries: 2, cache_evictions_total: 1 });
    const tooLarge = failure('ENTRY_TOO_LARGE');
    expect(applyOne(machine, change({ key: 'd', set: 'x'.repeat(33_000) }))).toMatchObject(
      tooLarge,
    );
    expect(applyOne(machine, change({ key: 'd', set: 'é'.repeat(17_000) }))).toMatchObject(
      tooLarge,
    );
  });

  it('counts hits and misses, even before the first write', () => {
    read('a');
    applyOne(machine, change({ key: 'a', set: null }));
    machine.readModule(GET.name, ['c', 'a', 'b', 'a']);
    expect(machine.stats()).toMatchObject({ cache_hits_total: 2, cache_misses_total: 2 });
  });

  it('spreads a mass expiry over several entries', () => {
    const keys = Array.from({ length: 1500 }, (_, i) => String(i));
    const sets = keys.map((key) => part({ key, set: 0, ttlMs: 1000 }));
    applyAt(0, txn(...sets));
    applyAt(1000, { op: 'tick' });
    expect([read('0'), read('1499')]).toEqual([null, null]);
    expect(machine.stats()).toMatchObject({ cache_entries: 500 });
    expect(machine.nextExpiry()).toBe(1000);
    const other = restored(machine);
    expect(read('1499', other)).toBe(null);
    other.close();
    applyAt(1001, { op: 'tick' });
    expect(machine.stats()).toMatchObject({ cache_entries: 0 });
    expect(machine.nextExpiry()).toBe(Infinity);
  });

  it.each([
    [['', 'k', '1'], 'the name of a cache'],
    [['c', '', '1'], 'a key is a text of 1 to 1024'],
    [['c', 'x'.repeat(1025), '1'], 'a key'],
    [['c', 'k', 5], 'bytes or a text'],
    [['c', 'k', '1', 0], 'ttlMs'],
    [['c', 'k', '1', null, 'never'], 'onlyIf'],
  ])('refuses %j', (params, words) => {
    const outcome = applyOne(machine, { op: 'call', code: SET.code, params });
    expect(outcome).toMatchObject(failure('BAD_REQUEST'));
    expect(String((outcome as { error?: unknown }).error)).toContain(words);
  });
});

describe('caches and SQL', () => {
  beforeEach(() => void run(machine, 'CREATE TABLE t (a INTEGER PRIMARY KEY)'));

  it('take effect together or not at all', () => {
    const row = { sql: 'INSERT INTO t VALUES (1)' };
    const first = txn(row, part({ key: 'a', set: 1, onlyIf: 'absent' }));
    expect(applyOne(machine, first)).toMatchObject({ ok: true });
    const mismatch = failure('VERSION_MISMATCH', { statement: 1 });
    expect(applyOne(machine, first)).toMatchObject(mismatch);
    expect(
      applyOne(machine, txn(part({ clear: true }), part({ key: 'b', set: 2 }), row)),
    ).toMatchObject(failure('SQL_CONSTRAINT', { statement: 2 }));
    expect([read('a'), read('b')]).toEqual(['1', null]);
    expect(rowsOf(machine, 'SELECT a FROM t')).toEqual([[1]]);
  });
});

interface Known {
  readonly value: number;
  readonly version: number;
  readonly endsAt: number;
}

const CAPACITY = 4;
const name = fc.constantFrom('c', 'd', 'e');
const key = fc.constantFrom('1', '2', '3');
const command = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      cache: name,
      key,
      ttlMs: fc.option(fc.integer({ min: 1, max: 9 })),
      keepTtl: fc.boolean(),
      ok: fc.boolean(),
    }),
  },
  { weight: 2, arbitrary: fc.record({ cache: name, key, delete: fc.constant(true) }) },
  { weight: 1, arbitrary: fc.record({ cache: name, clear: fc.constant(true) }) },
);
const step = fc.record({
  after: fc.nat(4),
  commands: fc.array(command, { maxLength: 4 }),
  restart: fc.boolean(),
});

/** A naive reference model of caches. */
class Naive {
  readonly entries = new Map<string, Known>();
  #version = 0;

  begin(now: number): void {
    for (const [at, { endsAt }] of this.entries) if (endsAt <= now) this.entries.delete(at);
  }

  set(at: string, ttlMs: number | null, keepTtl: boolean, now: number): void {
    const version = ++this.#version;
    const old = this.entries.get(at);
    const endsAt = keepTtl && old !== undefined ? old.endsAt : now + (ttlMs ?? Infinity);
    this.entries.set(at, { value: version, version, endsAt });
  }

  end(): void {
    const oldest = [...this.entries].sort(([, a], [, b]) => a.version - b.version);
    for (const [at] of oldest.slice(0, Math.max(0, oldest.length - CAPACITY)))
      this.entries.delete(at);
  }

  get nextVersion(): number {
    return this.#version + 1;
  }
}

it('matches a naive model on every replica, restarted or not', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 25 }), (steps) => {
      const steady = openTestMachine();
      raiseLevel(steady);
      applyOne(steady, { op: 'settings', patch: { cacheEntries: CAPACITY } });
      let other = restored(steady);
      const naive = new Naive();
      let now = 0;
      for (const { after, commands, restart } of steps) {
        now += after;
        naive.begin(now);
        const operations = commands.map((one): Operation => {
          if ('clear' in one) {
            for (const at of naive.entries.keys()) {
              if (at.startsWith(one.cache)) naive.entries.delete(at);
            }
            return change(one);
          }
          const at = one.cache + one.key;
          if ('delete' in one) {
            naive.entries.delete(at);
            return change(one);
          }
          const { ok, ttlMs, ...rest } = one;
          const set = { ...rest, set: naive.nextVersion, ttlMs: ttlMs ?? undefined };
          if (!ok) return txn(part(set), { sql: 'SELECT * FROM missing' });
          naive.set(at, ttlMs, one.keepTtl, now);
          return change(set);
        });
        naive.end();
        if (restart) {
          other.close();
          other = restored(steady);
        }
        const index = steady.applied.index + 1;
        const entry = entryOf({ index, elapsed: now }, [...operations, { op: 'tick' }]);
        for (const replica of [steady, other]) {
          applyEntry(replica, entry);
          for (const cache of ['c', 'd', 'e']) {
            const { rows } = replica.readModule(GET.name, [cache, '1', '2', '3']);
            const expected = ['1', '2', '3'].map((one) => {
              const known = naive.entries.get(cache + one);
              return known === undefined ? [null, 0] : [String(known.value), known.version];
            });
            expect(rows).toEqual(expected);
          }
        }
        expect(other.databaseHash()).toBe(steady.databaseHash());
      }
      steady.close();
      other.close();
    }),
    { numRuns: ciOrCampaign(12, 40), seed: 14 },
  );
});

it('caches are refused below feature level 2, and unused caches change neither checkpoint nor hash', () => {
  const old = openTestMachine();
  expect(applyOne(old, change({ key: 'a', set: 1 }))).toMatchObject(failure('BAD_REQUEST'));
  expect(() => read('a', old)).toThrow(/Quorlite 0.2 or newer on all nodes/);
  old.close();
  const checkpoint = new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP));
  expect([...checkpoint.content().sections()]).not.toContain('cache');
  expect(machine.databaseHash()).not.toContain('cache');
});
