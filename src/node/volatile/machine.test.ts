import { expect, test } from 'vitest';
import { type Change, changeRequest, rowOf } from '../../../test/support/volatile.ts';
import { runToCompletion } from '../../state-machine/time-slicing.ts';
import { createVirtualWorld } from '../../tools/simulator/virtual/world.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { BatchBuilder } from '../../wire/command.ts';
import { type Entry, EntryKind, stampEntry } from '../../wire/entry.ts';
import type { ModuleCall } from '../../wire/module-operation.ts';
import { ofKind, RESERVE_KEY, TOUCH } from '../../wire/modules/cache.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { operationBytes } from '../writes/encode-command.ts';
import { VolatileMachine, writeBounds } from './machine.ts';
import { switchOperation } from './switches.ts';

const CACHES = ['a', '\ufeffb'];

type Command = readonly [session: number, sequence: number, change: Change | ModuleCall];

function entryOf(
  elapsed: number,
  commands: readonly Command[],
  cacheEntries = 12,
  level = 3,
): Entry {
  const batch = new BatchBuilder();
  for (const [session, sequence, change] of commands) {
    batch.begin(session, sequence, 1);
    if ('operation' in change) {
      const { code } = ofKind(change.operation, true);
      writeOperation(batch.writer, { op: 'call', code, params: change.params });
    } else batch.writer.raw(operationBytes(changeRequest(change).operation));
    batch.end();
  }
  const bounds = new ByteWriter(32);
  writeBounds(bounds, {
    cacheEntries,
    cacheBytes: 2 ** 28,
    valueBytes: 2 ** 26,
    ceiling: 2 ** 28,
    level,
  });
  return stampEntry(batch.finish(0, elapsed, bounds.bytes), 1, 2, EntryKind.commands, 0);
}

function apply(machine: VolatileMachine, entry: Entry): CommandOutcome[] {
  const outcomes: CommandOutcome[] = [];
  machine.apply(entry, (_, outcome) => outcomes.push(outcome));
  return outcomes;
}

function contentOf({ store }: VolatileMachine): unknown {
  const lists = [null, ...CACHES].map((cache) => runToCompletion(store.scan(cache, ['', '', 100])));
  return [store.entries, store.bytes, store.version, lists];
}

test('a snapshot taken during writes, plus the later log, gives the same outcomes', () => {
  const { random } = createVirtualWorld('snapshots');
  let elapsed = 0;
  function next(): Entry {
    const [cache, key] = [random.pick(CACHES), `${random.below(12)}`];
    const ttlMs = random.pick([undefined, 300, 3000]);
    const set = { cache, key, set: random.pick([elapsed, Uint8Array.of(elapsed)]), ttlMs };
    const change = random.chance(0.03)
      ? { cache, clear: true }
      : random.pick<Command[2]>([
          set,
          set,
          set,
          { cache, key, delete: true },
          { operation: TOUCH, params: [cache, key] },
          { operation: RESERVE_KEY, params: [cache, key] },
        ]);
    elapsed += random.below(100);
    // Some are sent twice.
    return entryOf(elapsed, [[1 + random.below(3), 1 + random.below(100), change]]);
  }
  for (let round = 0; round < 300; round++) {
    const [leader, follower] = [new VolatileMachine(1), new VolatileMachine(2)];
    for (let i = random.below(60); i > 0; i--) apply(leader, next());
    const [frozen, then] = [leader.freeze(), contentOf(leader)];
    const log: [Entry, CommandOutcome[]][] = [];
    for (let isWhole = false; !isWhole;) {
      for (const entry of Array.from({ length: random.below(6) }, next))
        log.push([entry, apply(leader, entry)]);
      if (random.chance(0.3)) leader.store.sweep();
      const out = new ByteWriter();
      frozen.write(out, 1);
      isWhole = follower.restore(new ByteReader(out.view()));
    }
    expect(contentOf(follower)).toEqual(then);
    expect(log.map(([entry]) => apply(follower, entry))).toEqual(
      log.map(([, outcomes]) => outcomes),
    );
    expect(contentOf(follower)).toEqual(contentOf(leader));
  }
});

test('an entry of feature level 2 refuses the operations of level 3, as release 0.2 does', () => {
  const machine = new VolatileMachine(1);
  const commands = [TOUCH, RESERVE_KEY].map(
    (operation, i): Command => [1, i + 1, { operation, params: ['c', 'k'] }],
  );
  const refused = { ok: false, error: { code: 'BAD_REQUEST' } };
  expect(apply(machine, entryOf(0, commands, 12, 2))).toMatchObject([refused, refused]);
  expect(machine.store.version).toBe(0);
});

test('clearing a large cache empties it immediately and frees it incrementally', () => {
  const machine = new VolatileMachine(1);
  const { store } = machine;
  const sets = Array.from(
    { length: 25_000 },
    (_, i): Command => [1, i + 1, { key: `${i}`, set: i, ttlMs: 9 }],
  );
  apply(machine, entryOf(0, sets, 20_000));
  expect(['4999', '5000', '24999'].map((key) => store.get('c', key)?.value)).toEqual([
    undefined,
    '5000',
    '24999',
  ]);
  apply(
    machine,
    entryOf(0, [
      [2, 1, { clear: true }],
      [2, 2, { key: '5000', set: 'new' }],
    ]),
  );
  expect([store.entries, store.isSwept, store.nextEnd]).toEqual([1, false, Infinity]);
  while (!store.isSwept) store.sweep();
  expect([store.get('c', '5000')?.value, store.nextEnd]).toEqual(['"new"', Infinity]);
});

test('the outcomes retained for senders are bounded in time and size', () => {
  const machine = new VolatileMachine(1);
  const swap = (at: number, sequence: number, set: unknown): CommandOutcome =>
    apply(machine, entryOf(at, [[1, sequence, { key: 'k', set }]]))[0]!;
  const large = new Uint8Array(17 * 2 ** 20);
  expect([1, 2, 3].map((sequence) => rowOf(swap(0, sequence, large))[1])).toEqual([1, 2, 3]);
  expect(rowOf(swap(600_000, 2, 0))[1]).toBe(2);
  expect(swap(600_000, 3, 0)).toMatchObject({
    error: { code: 'RESULT_NOT_KEPT', outcome: 'applied' },
  });
  expect([1, 2].map(() => rowOf(swap(1_201_000, 2, 0))[1])).toEqual([4, 4]);
});

test('a snapshot has the read-only switches, and the names that recognize retries', () => {
  const [OLD, CURRENT, FROZEN] = [1, 2, 3];
  function send(to: VolatileMachine, database: number, session: number, body: Uint8Array) {
    const batch = new BatchBuilder();
    batch.begin(session, 1, 0, undefined, database === FROZEN ? 'b' : 'a', { database });
    batch.writer.raw(body);
    batch.end();
    const bounds = new ByteWriter(32);
    const sizes = { cacheEntries: 9, cacheBytes: 2 ** 20, valueBytes: 2 ** 20, ceiling: 99 };
    writeBounds(bounds, { ...sizes, level: 5 });
    return apply(to, stampEntry(batch.finish(0, 0, bounds.bytes), 1, 2, EntryKind.commands, 0))[0];
  }
  const set = operationBytes(changeRequest({ key: 'k', set: 1 }).operation);
  const [machine, copy] = [new VolatileMachine(1), new VolatileMachine(2)];
  send(machine, OLD, 7, set);
  send(machine, FROZEN, 0, switchOperation({ index: 9, isReadOnly: true }));
  send(machine, FROZEN, 0, switchOperation({ index: 8, isReadOnly: false }));
  const out = new ByteWriter();
  machine.freeze().write(out, Infinity);
  expect(copy.restore(new ByteReader(out.take()))).toBe(true);
  expect(send(copy, CURRENT, 7, set)).toMatchObject({ error: { code: 'RESULT_NOT_KEPT' } });
  expect(send(copy, FROZEN, 8, set)).toMatchObject({ error: { code: 'READ_ONLY' } });
});
