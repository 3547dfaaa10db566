/**
 * Topics in the state machine: every listener gets every event in log order, and gaps are reported.
 */
import * as fc from 'fast-check';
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
} from '../../../../test/support/entries.ts';
import { EMPTY_MEMBERSHIP } from '../../../wire/membership.ts';
import { EVENTS, LIST, publishCall } from '../../../wire/modules/topics/operations.ts';
import type { Operation, Statement } from '../../../wire/operation.ts';
import type { SqlValue } from '../../../wire/value.ts';
import type { StateMachine } from '../../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  raiseLevel(machine);
});
afterEach(() => machine.close());

function publish(topic: string, notify: unknown): Operation {
  const { operation, params } = publishCall({ topic, notify });
  return { op: 'call', code: operation.code, params };
}

function part(topic: string, notify: unknown): Statement & { call: true } {
  const { operation, params } = publishCall({ topic, notify });
  return { sql: operation.name, params, call: true };
}

/** Positions and events after a position. */
function eventsAfter(after: string | null, topic = 't', from = machine): SqlValue[][] {
  return from.readModule(EVENTS.name, [topic, after]).rows;
}

function restored(from: StateMachine): StateMachine {
  const cut = from.cut(0, EMPTY_MEMBERSHIP);
  return openTestMachine({ checkpoint: new MemoryCheckpoint().add(cut).content() });
}

describe('a listener', () => {
  it('gets events in log order, and resumes after any of them', () => {
    const now = machine.applied.index;
    expect(eventsAfter(null)).toEqual([[String(now), null]]);
    applyNext(machine, publish('t', { a: 1 }), publish('u', 0), publish('t', new Uint8Array([7])));
    applyNext(machine, publish('t', '<b>"\n'));
    const all = [
      [`${now + 1}.1`, '{"a":1}'],
      [`${now + 1}`, new Uint8Array([7])],
      [`${now + 2}`, JSON.stringify('<b>"\n')],
    ];
    expect(eventsAfter(String(now))).toEqual(all);
    expect(eventsAfter('0')).toEqual(all);
    expect(eventsAfter(`${now + 1}.1`)).toEqual(all.slice(1));
    expect(eventsAfter(`${now + 1}`)).toEqual(all.slice(2));
    expect(eventsAfter(`${now + 2}`)).toEqual([[`${now + 2}`, null]]);
    // A lagging replica does not move the listener backwards.
    expect(eventsAfter('900')).toEqual([['900', null]]);
    expect(eventsAfter('900.3')).toEqual([['900.3', null]]);
  });

  it('gets a large entry in pages, whose ends are positions within it', () => {
    applyNext(machine, ...Array.from({ length: 2500 }, (_, i) => publish('t', i)));
    const seen: SqlValue[] = [];
    let pages = 0;
    for (let after = '0'; ; pages++) {
      const rows = eventsAfter(after);
      after = rows.at(-1)![0] as string;
      if (rows[0]![1] === null) break;
      seen.push(...rows.map(([, value]) => value!));
    }
    expect(seen).toEqual(Array.from({ length: 2500 }, (_, i) => String(i)));
    expect(pages).toBe(3);
    const long = 'x'.repeat(700_000);
    applyNext(machine, publish('long', long), publish('long', long), publish('long', long));
    expect(eventsAfter('0', 'long')).toHaveLength(1);
  });

  it('is woken only by events of its topic', () => {
    applyNext(machine, publish('t', 1));
    const after = String(machine.applied.index);
    const { pending } = machine.readModule(EVENTS.name, ['t', after, 5000]);
    expect(pending).toMatchObject({ waitMs: 5000 });
    applyNext(machine, publish('u', 1));
    expect(pending!.hasChanged()).toBe(false);
    applyNext(machine, publish('t', 2));
    expect(pending!.hasChanged()).toBe(true);
    expect(machine.readModule(EVENTS.name, ['t', '0', 5000]).pending).toBe(undefined);
  });
});

describe('a transaction', () => {
  it('publishes if and only if it commits', () => {
    applyOne(machine, { op: 'execute', sql: 'CREATE TABLE orders (id INTEGER PRIMARY KEY)' });
    const order = { sql: 'INSERT INTO orders VALUES (7)' };
    const txn: Operation = { op: 'txn', statements: [part('t', 7), order, part('t', 8)] };
    expect(applyNext(machine, txn, txn, publish('t', 9))).toMatchObject([
      { ok: true },
      failure('SQL_CONSTRAINT'),
      { ok: true },
    ]);
    expect(eventsAfter('0').map(([, value]) => value)).toEqual(['7', '8', '9']);
  });
});

describe('retention', () => {
  it('evicts from the largest topic, by events and by bytes', () => {
    applyOne(machine, { op: 'settings', patch: { topicEvents: 4, topicBytes: 64 * 1024 } });
    applyNext(machine, publish('rare', 0));
    const first = machine.applied.index;
    for (let i = 0; i < 9; i++) applyNext(machine, publish('t', i));
    expect(eventsAfter('0', 'rare')).toHaveLength(1);
    expect(eventsAfter('0').map(([, value]) => value)).toEqual(['6', '7', '8']);
    expect(() => eventsAfter(String(first))).toThrow(
      `events of topic "t" behind index ${first} are gone: the oldest kept has index ${first + 7}`,
    );
    expect(eventsAfter(String(first + 6))).toHaveLength(3);
    applyOne(machine, { op: 'settings', patch: { topicEvents: 100 } });
    for (let i = 0; i < 3; i++) applyNext(machine, publish('large', 'x'.repeat(30_000)));
    expect(eventsAfter('0', 'large')).toHaveLength(2);
    expect(eventsAfter('0', 'rare')).toHaveLength(1);
    expect(applyNext(machine, publish('large', 'x'.repeat(33_000)))[0]).toMatchObject(
      failure('ENTRY_TOO_LARGE'),
    );
  });

  it('reports gaps, even for topics with no events left', () => {
    const from = machine.applied.index;
    applyOne(machine, { op: 'settings', patch: { topicMs: 1000 } });
    applyEntry(machine, entryOf({ index: from + 2, elapsed: 100 }, [publish('t', 1)]));
    expect(machine.nextExpiry()).toBe(1100);
    const list = () => machine.readModule(LIST.name, ['']).rows;
    expect(list()).toEqual([['t', 1, from + 2, from + 2]]);
    applyEntry(machine, entryOf({ index: from + 3, elapsed: 1100 }, [{ op: 'tick' }]));
    expect(list()).toEqual([]);
    expect(() => eventsAfter(String(from))).toThrow('none is kept now');
    expect(eventsAfter(String(from + 2))).toEqual([[String(from + 3), null]]);
    applyEntry(machine, entryOf({ index: from + 4, elapsed: 1200 }, [publish('t', 2)]));
    expect(() => eventsAfter(String(from + 1))).toThrow(`has index ${from + 4}`);
    expect(eventsAfter(String(from + 2))).toEqual([[String(from + 4), '2']]);
  });
});

const CAPACITY = 5;
const TOPICS = ['t', 'u', 'v'];
const step = fc.record({
  after: fc.nat(400),
  published: fc.array(fc.constantFrom(...TOPICS), { maxLength: 4 }),
  /** The listeners that read in this step. Each topic has a frequent and an occasional one. */
  looks: fc.array(fc.nat(5), { maxLength: 3 }),
  restart: fc.boolean(),
});

interface Sent {
  readonly number: number;
  readonly endsAt: number;
}

it('every replica, restarted or not, matches a naive model, and no listener misses an event silently', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const steady = openTestMachine();
      raiseLevel(steady);
      applyOne(steady, { op: 'settings', patch: { topicEvents: CAPACITY, topicMs: 1000 } });
      let other = restored(steady);
      const start = String(steady.applied.index);
      const kept = new Map<string, Sent[]>(TOPICS.map((topic) => [topic, []]));
      const sent = new Map<string, number>(TOPICS.map((topic) => [topic, 0]));
      const listeners = [...TOPICS, ...TOPICS].map((topic) => ({ topic, after: start, seen: 0 }));
      let now = 0;
      for (const { after, published, looks, restart } of steps) {
        now += after;
        for (const [topic, events] of kept) {
          kept.set(
            topic,
            events.filter(({ endsAt }) => endsAt > now),
          );
        }
        const operations = published.map((topic) => {
          const number = sent.get(topic)! + 1;
          sent.set(topic, number);
          kept.get(topic)!.push({ number, endsAt: now + 1000 });
          return publish(topic, number);
        });
        while ([...kept.values()].flat().length > CAPACITY) {
          const [most] = [...kept.values()].toSorted((a, b) => b.length - a.length);
          most!.shift();
        }
        if (restart) {
          other.close();
          other = restored(steady);
        }
        const index = steady.applied.index + 1;
        const entry = entryOf({ index, elapsed: now }, [...operations, { op: 'tick' }]);
        for (const replica of [steady, other]) applyEntry(replica, entry);
        expect(other.databaseHash()).toBe(steady.databaseHash());
        for (const topic of TOPICS) {
          const values = eventsAfter('0', topic, other).flatMap(([, value]) => value ?? []);
          expect(values).toEqual(kept.get(topic)!.map(({ number }) => String(number)));
        }
        for (const listener of looks.map((i) => listeners[i]!)) {
          const { topic, after, seen } = listener;
          const missing = sent.get(topic)! - seen;
          if (missing > kept.get(topic)!.length) {
            expect(() => eventsAfter(after, topic, other)).toThrow('are gone');
            listener.after = String(index);
            listener.seen = sent.get(topic)!;
            continue;
          }
          // One at a time, like a listener that stores each position.
          for (let i = 1; i <= missing; i++) {
            const [[id, value]] = eventsAfter(listener.after, topic, other) as [[string, string]];
            expect(value).toBe(String(seen + i));
            listener.after = id;
          }
          listener.seen += missing;
        }
      }
      steady.close();
      other.close();
    }),
    { numRuns: 60, seed: 14 },
  );
});

it('topics are refused below feature level 2', () => {
  const old = openTestMachine();
  expect(applyOne(old, publish('t', 1))).toMatchObject(failure('BAD_REQUEST'));
  old.close();
});
