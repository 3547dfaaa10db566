/**
 * Consumer groups in the state machine: each event is leased to one consumer at a time until it is
 * acknowledged, and gaps are reported.
 */
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it } from 'vitest';
import {
  applyEntry,
  entryOf,
  failure,
  MemoryCheckpoint,
  openTestMachine,
  operationBytes,
  raiseLevel,
  resultOf,
} from '../../../../test/support/entries.ts';
import { EMPTY_MEMBERSHIP } from '../../../wire/membership.ts';
import type { ModuleOperation } from '../../../wire/module-operation.ts';
import {
  DEFER,
  GROUPS,
  TAKE,
  UNGROUP,
  WORK,
} from '../../../wire/modules/topics/group-operations.ts';
import { ACK, PUBLISH } from '../../../wire/modules/topics/operations.ts';
import type { Operation } from '../../../wire/operation.ts';
import type { CommandOutcome, StatementResult } from '../../../wire/result.ts';
import type { SqlInput, SqlValue } from '../../../wire/value.ts';
import type { StateMachine } from '../../contract.ts';

const TTL_MS = 100;

let machine: StateMachine;
function open(): void {
  machine = openTestMachine();
  raiseLevel(machine);
}
beforeEach(open);
afterEach(() => machine.close());

const call = ({ code }: ModuleOperation, ...params: SqlInput[]): Operation => ({
  op: 'call',
  code,
  params,
});
const publish = (n: number | string): Operation => call(PUBLISH, 't/1', String(n));
const take = (limit = 1, group = 'g'): Operation => call(TAKE, 't/1', group, TTL_MS, limit);
const ack = (row: readonly SqlValue[]): Operation => call(ACK, 't/1', 'g', row[3]!);
const defer = (row: readonly SqlValue[], ms: number, givesBack = false): Operation =>
  call(DEFER, 't/1', 'g', row[3]!, ms, givesBack);

function at(elapsed: number, ...operations: Operation[]): CommandOutcome[] {
  return applyEntry(machine, entryOf({ index: machine.applied.index + 1, elapsed }, operations));
}
const answerOf = (outcome: CommandOutcome | undefined): StatementResult =>
  (resultOf(outcome) as { result: StatementResult }).result;
const taken = (elapsed: number, limit = 1) => answerOf(at(elapsed, take(limit))[0]).rows!;
/** Waiting, taken and gaps. */
const listed = () => machine.readModule(GROUPS.name, ['t/1/g']).rows[0]?.slice(2);
const waits = () => machine.readModule(WORK.name, ['t/1', 'g', 1000]).pending;

it('an expired lease redelivers the event, wakes waiters and invalidates the old receipt', () => {
  at(0, publish(1));
  const [first] = taken(0);
  const waiting = waits()!;
  at(50, defer(first!, TTL_MS));
  expect([taken(149), listed(), waiting.hasChanged()]).toEqual([[], [0, 1, 0], false]);
  at(150, { op: 'tick' });
  expect([listed(), waiting.hasChanged()]).toEqual([[1, 0, 0], true]);
  const [second] = taken(150);
  expect(second!.slice(0, 3)).toEqual([first![0], '1', 2]);
  expect(at(150, defer(first!, 0, true))[0]).toMatchObject(failure('LOCK_LOST'));
  // The lease has expired, but no other consumer has taken the event.
  const acks = at(900, ack(first!), ack(second!), ack(second!));
  expect(acks.map((outcome) => answerOf(outcome).rowsAffected)).toEqual([0, 1, 0]);
  expect(listed()).toEqual([0, 0, 0]);
});

it('newer events overtake one that was released with a delay', () => {
  at(0, publish(1), publish(2));
  at(0, defer(taken(0)[0]!, 50, true));
  expect(taken(49, 9).map((row) => row[1])).toEqual(['2']);
  expect(taken(50, 9).map((row) => row[1])).toEqual(['1']);
});

it.each([
  ['had not been taken', 0],
  ['were not acknowledged', 2],
])('a group reports a gap once for events that %s, and continues', (_, before) => {
  at(0, { op: 'settings', patch: { topicEvents: 2 } });
  at(0, take(), publish(1), publish(2));
  if (before > 0) taken(0, before);
  at(0, publish(3), publish(4));
  expect(taken(500, 9)).toEqual([[null, expect.stringContaining('"t/1/g"'), null, null]]);
  expect(taken(500, 9).map((row) => row[1])).toEqual(['3', '4']);
  expect(listed()).toEqual([0, 2, 1]);
});

it('a group survives the removal of its topic, whose event numbers restart', () => {
  at(0, { op: 'settings', patch: { topicMs: 1000 } });
  at(0, publish(1));
  at(0, ack(taken(0)[0]!));
  at(5000, { op: 'tick' });
  at(5000, publish(2));
  expect(taken(5000).map((row) => row[1])).toEqual(['2']);
});

it('unacknowledged events, response size and the number of groups are limited', () => {
  at(0, ...[1, 2, 3].map(() => publish('1'.repeat(600_000))));
  at(0, ...Array.from({ length: 1000 }, (_, i) => publish(i)));
  const large = taken(0, 1000);
  expect([large.length, taken(0, 1000).length, taken(0).length]).toEqual([2, 998, 0]);
  expect(waits()).toBeDefined();
  at(0, ack(large[0]!));
  expect(waits()).toBeUndefined();
  const outcomes = at(0, ...Array.from({ length: 10_000 }, (_, i) => call(TAKE, 'u', `${i}`, 1)));
  expect(outcomes.filter(({ ok }) => !ok)).toMatchObject([failure('OVERLOADED')]);
  expect(at(0, call(UNGROUP, 'u', '0'), take(1, 'new'))[1]!.ok).toBe(true);
});

it.each([
  take(0),
  take(1001),
  take(1, ''),
  take(1, 'a/b'),
  call(TAKE, 't', 'g', 1, 1, 'soon'),
  call(ACK, 't', 'g', '1-0'),
  call(DEFER, 't', 'g', '1-1', -1),
])('refuses $params', (operation) => {
  expect(() => machine.validate(operationBytes(operation))).toThrow(
    expect.objectContaining({ code: 'BAD_REQUEST' }),
  );
});

it('every event is acknowledged exactly once and never has two leases, even on a replica that restarts', async () => {
  const asked = fc.array(fc.tuple(fc.constantFrom('publish', 'take', 'ack'), fc.nat(3)));
  const steps = fc.array(fc.tuple(fc.constantFrom(0, 60, 100), asked), { maxLength: 20 });
  const property = fc.property(steps, (entries) => {
    machine.close();
    open();
    const handed: (readonly SqlValue[])[] = [];
    const leases = new Map<unknown, number>();
    const done: number[] = [];
    let [elapsed, published] = [0, 0];
    for (const [later, kinds] of entries) {
      elapsed += later;
      const acked = kinds.map(([kind, n]) => (kind === 'ack' ? handed.at(-1 - n) : undefined));
      const operations = kinds.map(([kind, n], i) => {
        if (kind === 'publish') return publish(published++);
        return acked[i] ? ack(acked[i]) : take(n + 1);
      });
      const other = openTestMachine({
        checkpoint: new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP)).content(),
      });
      const entry = entryOf({ index: machine.applied.index + 1, elapsed }, operations);
      const outcomes = applyEntry(machine, entry);
      expect(applyEntry(other, entry)).toEqual(outcomes);
      other.close();
      for (const [i, { rows = [], rowsAffected }] of outcomes.map(answerOf).entries()) {
        if (acked[i] && rowsAffected > 0) done.push(Number(acked[i][1]));
        for (const row of rows) {
          expect(leases.get(row[1]) ?? 0).toBeLessThanOrEqual(elapsed);
          leases.set(row[1], elapsed + TTL_MS);
          handed.push(row);
        }
      }
    }
    done.push(...taken(elapsed + TTL_MS, 1000).map((row) => Number(row[1])));
    expect(done.sort((a, b) => a - b)).toEqual([...Array(published).keys()]);
  });
  await fc.assert(property, { numRuns: 40 });
});

it.each([
  [4, 200],
  [5, 170],
])('at feature level %i, 1 MiB of topicBytes admits %i of 200 groups', (level, count) => {
  machine.close();
  machine = openTestMachine();
  raiseLevel(machine, level);
  resultOf(at(0, { op: 'settings', patch: { topicBytes: 1024 * 1024 } })[0]);
  const outcomes = at(0, ...Array.from({ length: 200 }, (_, n) => take(1, `g${n}`)));
  expect(outcomes.filter(({ ok }) => ok)).toHaveLength(count);
  expect(outcomes.at(-1)).toMatchObject(count < 200 ? failure('OVERLOADED') : { ok: true });
  const later = at(0, take(1, 'g0'), call(UNGROUP, 't/1', 'g1'), take(1, 'new'));
  expect(later.map(({ ok }) => ok)).toEqual([true, true, true]);
});
