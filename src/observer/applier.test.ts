/** Entries of a feed that take many turns: each is applied once, in order, whoever sends them. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { entryOf, execute, openTestMachine, rowsOf } from '../../test/kit/entries.ts';
import type { Platform } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import type { Entry } from '../wire/entry.ts';
import { Applier, type ApplierHost } from './applier.ts';

const waiting: (() => void)[] = [];
const soon = (run: () => void): void => void waiting.push(run);
let now = 0;
/** Every look at the clock is a second later: work stops wherever it may. */
const monotonicMs = (): number => (now += 1000);

let machine: StateMachine;
let events: unknown[];
let applier: Applier;
beforeEach(() => {
  waiting.length = 0;
  events = [];
  machine = openTestMachine({ turns: { now: monotonicMs, soon } });
  const host: ApplierHost = {
    platform: { clock: { monotonicMs }, timers: { soon } } as unknown as Platform,
    machine,
    isHeld: false,
    get comingIndex() {
      return machine.applied.index;
    },
    entryApplied: ({ index }) => events.push(index) > 0,
    sliceEnded: () => events.push('slice'),
    failed: (error) => events.push(error),
  };
  applier = new Applier(host);
});
afterEach(() => machine.close());

function turn(): boolean {
  const next = waiting.shift();
  next?.();
  return next !== undefined;
}

const long = (index: number): Entry =>
  entryOf({ index }, [{ op: 'batch', sql: 'INSERT INTO t VALUES (1);'.repeat(5), atomic: true }]);

it('a feeder that sends again what is being applied', () => {
  applier.push([entryOf({ index: 1 }, [execute('CREATE TABLE t (a)')]), long(2), long(3)]);
  while (machine.applied.index < 1) turn();
  for (let i = 0; i < 4; i++) turn();
  expect([applier.isWhole, machine.applied.index]).toEqual([false, 1]);
  applier.clear();
  applier.push([long(2), long(3)]);
  expect(() => applier.push([long(5)])).toThrow(/entry 5 of a feed/);
  while (turn());
  expect(applier.isIdle).toBe(true);
  expect(events.filter((event) => event !== 'slice')).toEqual([1, 2, 3]);
  expect(events.at(-1)).toBe('slice');
  expect(rowsOf(machine, 'SELECT count(*) FROM t')).toEqual([[10]]);
});

it('a checkpoint waits until the entry is whole, or hears that the state was closed', () => {
  applier.push([entryOf({ index: 1 }, [execute('CREATE TABLE t (a)')]), long(2), long(3)]);
  while (machine.applied.index < 1) turn();
  for (let i = 0; i < 4; i++) turn();
  const still: unknown[] = [];
  machine.whenStill((open) => still.push(open, machine.applied.index));
  expect(still).toEqual([]);
  while (still.length === 0) turn();
  expect(still).toEqual([true, 2]);
  while (applier.isWhole) turn();
  machine.whenStill((open) => still.push(open));
  machine.close();
  expect(still).toEqual([true, 2, false]);
});
