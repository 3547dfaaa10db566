/** Tests the scheduling of committed entries, with a manual clock. */
import { beforeEach, expect, test } from 'vitest';
import { ENTRY_SLOW, EntryKind, makeEntry } from '../../wire/entry.ts';
import { ApplyQueue } from './apply-queue.ts';

const GATHER_MS = 10;

let now: number;
let isAwaited: boolean;
let applied: number[];
let due: { at: number; run: () => void }[];
let queue: ApplyQueue;
let last: number;
/** Time to apply one entry. */
let costMs: number;

beforeEach(() => {
  now = 1000;
  costMs = 0;
  isAwaited = false;
  applied = [];
  due = [];
  last = 0;
  queue = new ApplyQueue({
    clock: { monotonicMs: () => now, wallMs: () => 0 },
    timers: {
      after(ms, run) {
        const timer = { at: now + ms, run };
        due.push(timer);
        return timer;
      },
      cancel: (timer) => void (due = due.filter((one) => one !== timer)),
      soon: () => expect.unreachable(),
    },
    gatherMs: GATHER_MS,
    isAwaited: () => isAwaited,
    apply(entry, done) {
      applied.push(entry.index);
      now += costMs;
      done();
    },
    wake: () => void queue.run(),
  });
  commit();
  queue.run();
  expect(applied).toEqual([1]);
});

function commit(entry: { kind?: EntryKind; bytes?: number; flags?: number } = {}): void {
  const { kind = EntryKind.commands, bytes = 0, flags = 0 } = entry;
  queue.push(makeEntry(1, ++last, kind, new Uint8Array(bytes), flags));
}

/** Lets time pass and runs the timers that are due. */
function pass(ms: number): void {
  now += ms;
  const ready = due.filter(({ at }) => at <= now);
  due = due.filter(({ at }) => at > now);
  for (const { run } of ready) run();
}

test('the first entry after an idle period is applied immediately', () => {
  pass(GATHER_MS);
  commit();
  expect(queue.ready()).toBe(true);
  queue.run();
  expect(applied).toEqual([1, 2]);
});

test('entries that follow closely are applied together, from one timer', () => {
  commit();
  expect(queue.run()).toBe(false);
  commit();
  expect(queue.run()).toBe(false);
  expect(due).toHaveLength(1);
  pass(GATHER_MS - 1);
  expect(applied).toEqual([1]);
  pass(1);
  expect(applied).toEqual([1, 2, 3]);
  // The next batching interval starts now.
  commit();
  expect(queue.ready()).toBe(false);
});

test('entries are not delayed while a reader waits', () => {
  commit();
  expect(queue.ready()).toBe(false);
  isAwaited = true;
  expect(queue.ready()).toBe(true);
});

test.each([
  ['a change of the membership', { kind: EntryKind.membership }],
  ['a slow command', { flags: ENTRY_SLOW }],
  ['many bytes', { bytes: 64 * 1024 }],
])('%s is applied immediately, with the entries before it', (_, entry) => {
  commit();
  commit(entry);
  queue.run();
  expect(applied).toEqual([1, 2, 3]);
});

test('a full batch of entries is applied immediately', () => {
  for (let i = 0; i < 63; i++) commit();
  expect(queue.ready()).toBe(false);
  commit();
  expect(queue.ready()).toBe(true);
});

test('S11: applying pauses during a snapshot install, and resumes after the snapshot index', () => {
  isAwaited = true;
  queue.paused = true;
  for (let i = 0; i < 3; i++) commit();
  expect(queue.run()).toBe(false);
  queue.skip(3);
  queue.paused = false;
  queue.run();
  expect(applied).toEqual([1, 4]);
});

test('ending the throttle cancels its timer, which could keep the process alive for minutes', () => {
  isAwaited = true;
  costMs = 1000;
  queue.throttle(60);
  commit();
  queue.run();
  commit();
  queue.run();
  expect(applied).toEqual([1, 2]);
  expect(due.map(({ at }) => at - now)).toEqual([60_000]);
  queue.throttle(0);
  expect(applied).toEqual([1, 2, 3]);
  expect(due).toEqual([]);
});
