/**
 * Entries that take several event-loop iterations are applied once and in order, even if they are
 * resent.
 */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { entryOf, execute, openTestMachine, rowsOf } from '../../test/support/entries.ts';
import type { Platform } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import type { Entry } from '../wire/entry.ts';
import { gapEntry } from '../wire/observer-entry.ts';
import { Applier, type ApplierDeps } from './applier.ts';

const waiting: (() => void)[] = [];
const soon = (run: () => void): void => void waiting.push(run);
let now = 0;
/** Each reading of the clock advances it by a second, so work yields at every opportunity. */
const monotonicMs = (): number => (now += 1000);

let machine: StateMachine;
let events: unknown[];
let applier: Applier;
beforeEach(() => {
  waiting.length = 0;
  events = [];
  machine = openTestMachine({ scheduler: { now: monotonicMs, soon } });
  const host: ApplierDeps = {
    admits: () => true,
    platform: { clock: { monotonicMs }, timers: { soon } } as unknown as Platform,
    machine,
    isPaused: false,
    get baseIndex() {
      return machine.applied.index;
    },
    entryApplied: ({ index }) => events.push(index) > 0,
    gapSkipped: () => events.push('gap') > 0,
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

it('an entry that is resent while being applied is applied once', () => {
  applier.push([entryOf({ index: 1 }, [execute('CREATE TABLE t (a)')]), long(2), long(3)]);
  while (machine.applied.index < 1) turn();
  for (let i = 0; i < 4; i++) turn();
  expect([applier.isBetweenEntries, machine.applied.index]).toEqual([false, 1]);
  applier.clear();
  applier.push([long(2), long(3)]);
  expect(() => applier.push([long(5)])).toThrow(/entry 5 of a feed/);
  while (turn());
  expect(applier.isIdle).toBe(true);
  expect(events.filter((event) => event !== 'slice')).toEqual([1, 2, 3]);
  expect(events.at(-1)).toBe('slice');
  expect(rowsOf(machine, 'SELECT count(*) FROM t')).toEqual([[10]]);
});

it('a new feed may begin with the entry that was being applied when it was requested', () => {
  applier.push([entryOf({ index: 1 }, [execute('CREATE TABLE t (a)')]), long(2)]);
  while (machine.applied.index < 1 || applier.isBetweenEntries) turn();
  applier.clear();
  while (turn());
  expect(machine.applied.index).toBe(2);
  events = [];
  applier.push([long(2)]);
  while (turn());
  // The end of a slice returns the feed's credit.
  expect(events).toEqual(['slice']);
  expect(() => applier.push([long(2)])).toThrow(/entry 2 of a feed/);
  applier.push([long(3)]);
  while (turn());
  expect(rowsOf(machine, 'SELECT count(*) FROM t')).toEqual([[10]]);
});

it('a gap advances the index and the clocks, and must follow the last entry', () => {
  const gap = { after: 1, index: 9, term: 2, wall: 4e12, elapsed: 1e9 };
  applier.push([entryOf({ index: 1 }, [execute('CREATE TABLE t (a)')]), gapEntry(gap)]);
  expect(() => applier.push([gapEntry({ ...gap, after: 10, index: 12 })])).toThrow(/entry 12/);
  while (turn());
  const { applied, wall, elapsed } = machine;
  expect({ after: 1, ...applied, wall, elapsed }).toEqual(gap);
});

it('a checkpoint waits for the current entry, or learns that the state machine closed', () => {
  applier.push([entryOf({ index: 1 }, [execute('CREATE TABLE t (a)')]), long(2), long(3)]);
  while (machine.applied.index < 1) turn();
  for (let i = 0; i < 4; i++) turn();
  const still: unknown[] = [];
  machine.betweenEntries((open) => still.push(open, machine.applied.index));
  expect(still).toEqual([]);
  while (still.length === 0) turn();
  expect(still).toEqual([true, 2]);
  while (applier.isBetweenEntries) turn();
  machine.betweenEntries((open) => still.push(open));
  machine.close();
  expect(still).toEqual([true, 2, false]);
});
