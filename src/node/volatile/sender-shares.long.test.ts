/** Tests that the databases of a cluster do not displace each other's volatile retry results. */

import { describe, expect, test } from 'vitest';
import { ciOrCampaign } from '../../../test/support/campaign.ts';
import { entryOf } from '../../../test/support/entries.ts';
import { changeRequest, rowOf } from '../../../test/support/volatile.ts';
import { setResult } from '../../state-machine/modules/cache/rules.ts';
import { createVirtualWorld } from '../../tools/simulator/virtual/world.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { CommandHeader } from '../../wire/command.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import { operationBytes } from '../writes/encode-command.ts';
import { VolatileMachine, writeBounds } from './machine.ts';
import { type Answer, outcomeOf } from './retained-outcomes.ts';
import { Senders, writeSender } from './senders.ts';

const [A, B, C] = [1, 2, 3];
const MIB = 2 ** 20;
const HASH = new Uint8Array(16);

function keyed(key: string | number): CommandHeader {
  return {
    session: 0,
    sequence: 0,
    acknowledged: 0,
    key: { scope: '', key: `${key}`, hash: HASH },
  };
}

function inSession(session: number, sequence = 1, acknowledged = 1): CommandHeader {
  return { session, sequence, acknowledged };
}

/** Whether the write is executed rather than deduplicated. */
function runs(senders: Senders, database: number, command: CommandHeader): boolean {
  let hasRun = false;
  function run(): Answer {
    hasRun = true;
    return 1;
  }
  senders.once(command, 1, run, database);
  return hasRun;
}

/** Sessions `from` to `to` each leave `writes` outcomes unacknowledged. */
function fill(senders: Senders, database: number, from: number, to: number, writes = 1): void {
  for (let session = from; session <= to; session++) {
    for (let sequence = 1; sequence <= writes; sequence++)
      runs(senders, database, inSession(session, sequence));
  }
}

/** Whether a retry of a swap that returned `bytes` receives that value. */
function keepsValue(senders: Senders, database: number, key: string, bytes: number): boolean {
  const result = { ...setResult(1), rows: [[new Uint8Array(bytes), 1]] };
  const outcome: Answer = { ok: true, index: 1, result: { type: 'statement', result } };
  senders.once(keyed(key), 1, () => outcome, database);
  return outcomeOf(
    senders.once(keyed(key), 1, () => 1, database),
    1,
  ).ok;
}

/** The number of senders that each database holds. */
function held(senders: Senders, databases: readonly number[]): number[] {
  const all = senders.freeze();
  return databases.map((id) => all.filter(({ share }) => share.database === id).length);
}

function snapshotOf(senders: Senders): Buffer {
  const out = new ByteWriter();
  for (const sender of senders.freeze()) writeSender(out, sender);
  return Buffer.from(out.view());
}

function restored(senders: Senders, now: number): Senders {
  const [copy, input] = [new Senders(), new ByteReader(snapshotOf(senders))];
  copy.begin(now);
  while (input.remaining > 0) copy.restore(input);
  return copy;
}

const PAIRS: [busy: number, other: number][] = [
  [A, MAIN_ID],
  [MAIN_ID, B],
  [A, B],
];

describe.each(ciOrCampaign(PAIRS.slice(0, 1), PAIRS))(
  'database %i floods the store beside database %i',
  (busy, other) => {
    test('its idempotency keys evict only its own senders', () => {
      const senders = new Senders();
      const writes = [keyed('k'), inSession(1)];
      for (const write of writes) runs(senders, other, write);
      for (let key = 0; key <= 100_000; key++) runs(senders, busy, keyed(key));
      senders.begin(1000);
      expect(writes.map((write) => runs(senders, other, write))).toEqual([false, false]);
      expect([1, 0].map((key) => runs(senders, busy, keyed(key)))).toEqual([false, true]);
    });

    test('its unacknowledged writes evict only its own part of a shared session', () => {
      const senders = new Senders();
      runs(senders, other, inSession(1, 4001));
      fill(senders, busy, 1, 101, 4000);
      senders.begin(1000);
      expect(runs(senders, other, inSession(1, 4001))).toBe(false);
      expect([2, 1].map((session) => runs(senders, busy, inSession(session)))).toEqual([
        false,
        true,
      ]);
    });

    test('its values leave capacity for those of the other', () => {
      const senders = new Senders();
      expect(keepsValue(senders, busy, 'all', 32 * MIB)).toBe(true);
      expect(keepsValue(senders, busy, 'more', 1)).toBe(false);
      expect(keepsValue(senders, other, 'half', 16 * MIB)).toBe(true);
      expect(keepsValue(senders, other, 'more', 1)).toBe(false);
      // The first is now above its share, but results without a value are always kept.
      expect(keepsValue(senders, busy, 'empty', 0)).toBe(true);
      senders.begin(601_000);
      expect(keepsValue(senders, other, 'all', 32 * MIB)).toBe(true);
    });
  },
);

test('a database at its limit loses nothing to one other database', () => {
  const senders = new Senders();
  fill(senders, B, 1, 100_000);
  fill(senders, A, 1, 150_000);
  senders.begin(1000);
  expect(held(senders, [A, B])).toEqual([100_000, 100_000]);
});

test('above twice the limit, the databases that hold most lose their oldest senders', () => {
  const senders = new Senders();
  fill(senders, MAIN_ID, 1, 20, 4000);
  for (const database of [A, B, C]) fill(senders, database, 1, 60 + 10 * database, 4000);
  senders.begin(1000);
  expect(held(senders, [MAIN_ID, A, B, C])).toEqual([20, 60, 60, 60]);
  expect([31, 30].map((session) => runs(senders, C, inSession(session)))).toEqual([false, true]);
});

test('the senders of every database expire', () => {
  const senders = new Senders();
  for (const database of [MAIN_ID, A, B]) fill(senders, database, 1, 3);
  senders.begin(1000);
  fill(senders, A, 1, 1);
  senders.begin(601_000);
  expect(held(senders, [MAIN_ID, A, B])).toEqual([0, 1, 0]);
});

test('a replica that restores a snapshot evicts the same senders', () => {
  const { random } = createVirtualWorld('shares');
  const leader = new Senders();
  let follower = new Senders();
  for (let round = 1; round <= 4; round++) {
    // The third round starts with eviction, and the fourth also with expiry.
    const now = round * 250_000;
    const bursts = Array.from({ length: 125 }, () => [random.below(4), 1 + random.below(400)]);
    const kept = [leader, follower].map((senders) => {
      senders.begin(now);
      return bursts.map(([database, session]) => {
        fill(senders, database!, session!, session!, 4000);
        return keepsValue(senders, database!, `${session}`, session! * 2000);
      });
    });
    expect(kept[1]).toEqual(kept[0]);
    if (round === 2) follower = restored(leader, now);
  }
  expect(snapshotOf(follower).equals(snapshotOf(leader))).toBe(true);
}, 900_000);

describe('tombstones', () => {
  const LEVEL = Since.volatileTombstones;
  const NOT_KEPT = { error: { code: 'RESULT_NOT_KEPT', outcome: 'unknown' } };

  /** Evicts all earlier senders of the database, at the time `now`. */
  function evictAll(senders: Senders, database: number, now: number): void {
    fill(senders, database, now, now + 99, 4000);
    senders.begin(now, LEVEL);
  }

  function answerTo(senders: Senders, database: number, command: CommandHeader): Answer {
    return senders.once(command, 1, () => 1, database, 'name');
  }

  test('an evicted session continues after its last write, however often it is evicted', () => {
    const senders = new Senders();
    for (const round of [1, 2, 3]) {
      expect(answerTo(senders, A, inSession(1, round, round))).toBe(1);
      evictAll(senders, A, round * 40_000);
      for (let sequence = 1; sequence <= round; sequence++)
        expect(answerTo(senders, A, inSession(1, sequence))).toMatchObject(NOT_KEPT);
    }
    expect(runs(senders, B, inSession(1))).toBe(true);
  });

  test('they last for ten minutes, and at most a minute longer', () => {
    const senders = new Senders();
    senders.begin(1000, LEVEL);
    for (const key of ['early', 'late']) runs(senders, A, keyed(key));
    evictAll(senders, A, 2000);
    senders.begin(601_000, LEVEL);
    expect(runs(senders, A, keyed('early'))).toBe(false);
    senders.begin(661_000, LEVEL);
    expect(runs(senders, A, keyed('late'))).toBe(true);
  });

  test('they refuse a retry with another JWT, and in a recreated database', () => {
    const senders = new Senders();
    function withJwt(scope: string): CommandHeader {
      return { ...keyed('k'), key: { scope, subject: 'ada', key: 'k', hash: HASH } };
    }
    for (const command of [withJwt('first'), inSession(1)]) answerTo(senders, A, command);
    evictAll(senders, A, 1000);
    expect(answerTo(senders, A, withJwt('second'))).toMatchObject(NOT_KEPT);
    expect(answerTo(senders, B, inSession(1))).toMatchObject(NOT_KEPT);
    expect(answerTo(senders, B, inSession(1, 2))).toBe(1);
  });

  test('a database with too many loses its oldest, and refuses no write', () => {
    const senders = new Senders();
    runs(senders, B, keyed('quiet'));
    evictAll(senders, B, 1000);
    let applied = 0;
    for (let session = 1; session <= 1_000_000; session++) {
      if (runs(senders, A, inSession(session, 2))) applied++;
      if (session % 50_000 === 0) senders.begin(session / 5, LEVEL);
    }
    expect(applied).toBe(1_000_000);
    expect(runs(senders, A, inSession(1, 2))).toBe(true);
    expect(runs(senders, A, inSession(400_000, 2))).toBe(false);
    expect(runs(senders, B, keyed('quiet'))).toBe(false);
  }, 900_000);
});

describe('in log entries', () => {
  const SWAP = operationBytes(changeRequest({ key: 'k', set: 1 }).operation);

  /** Returns the version that the last command reports. */
  function apply(
    machine: VolatileMachine,
    [level, elapsed]: readonly [level: number, elapsed: number],
    database: number,
    headers: readonly CommandHeader[],
  ): number {
    const seed = new ByteWriter(32);
    const sizes = { cacheEntries: 100, cacheBytes: MIB, valueBytes: MIB };
    writeBounds(seed, { ...sizes, ceiling: 2 ** 28, level });
    const commands = headers.map((one) => ({ ...one, operation: SWAP, extras: { database } }));
    let last: CommandOutcome | undefined;
    machine.apply(entryOf({ index: 2, elapsed, seed: seed.bytes }, commands), (_, outcome) => {
      last = outcome;
    });
    return rowOf(last!)[1];
  }

  const FLOOD = Array.from({ length: 100_000 }, (_, key) => keyed(key));

  test.each(ciOrCampaign([3], [3, 4]))(
    'at level %i, main alone keeps its 100,000 most recent senders',
    (level) => {
      const machine = new VolatileMachine(1);
      apply(machine, [level, 0], MAIN_ID, [inSession(1), ...FLOOD]);
      expect(apply(machine, [level, 999], MAIN_ID, [inSession(1)])).toBe(1);
      expect(apply(machine, [level, 1000], MAIN_ID, [keyed(0)])).toBe(2);
      expect(apply(machine, [level, 1000], MAIN_ID, [inSession(1)])).toBe(100_002);
    },
  );

  test('tombstones begin at level 7, and a snapshot has those of its own time', () => {
    const LEVEL = Since.volatileTombstones;
    const [leader, follower] = [new VolatileMachine(1), new VolatileMachine(2)];
    const last = inSession(2, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
    const early = FLOOD.slice(0, 10_000).map((_, key) => keyed(`early ${key}`));
    apply(leader, [LEVEL - 1, 0], A, [keyed('old'), ...FLOOD]);
    apply(leader, [LEVEL - 1, 1000], A, [inSession(1, 5), last, ...early]);
    apply(leader, [LEVEL, 2000], A, [keyed('filler')]);
    apply(
      leader,
      [LEVEL, 2000],
      A,
      FLOOD.map((_, key) => keyed(`late ${key}`)),
    );
    apply(leader, [LEVEL, 3000], A, [inSession(3), keyed('a'), keyed('b')]);
    const frozen = leader.freeze();
    const { version } = leader.store;
    apply(leader, [LEVEL, 4000], A, [inSession(3)]);
    for (let isWhole = false; !isWhole;) {
      const out = new ByteWriter();
      frozen.write(out, 10_000);
      isWhole = follower.restore(new ByteReader(out.view()));
    }
    // The follower has not evicted this key yet, and the leader has.
    expect(apply(follower, [LEVEL, 3000], A, [keyed('late 0')])).toBeLessThan(version);
    expect(() => apply(leader, [LEVEL, 4000], A, [keyed('late 0')])).toThrow('sent before');
    for (const machine of [leader, follower]) {
      const retries = [...early, inSession(1, 5), inSession(1, 6), keyed('old')];
      expect(apply(machine, [LEVEL, 4000], A, retries)).toBe(version + 2);
    }
  }, 900_000);

  test('a retry is recognized after a flood, a snapshot and a change of level', () => {
    const [leader, follower] = [new VolatileMachine(1), new VolatileMachine(2)];
    apply(leader, [3, 0], B, [inSession(1)]);
    apply(leader, [4, 0], A, [inSession(1, 2), ...FLOOD]);
    const frozen = leader.freeze();
    for (let isWhole = false; !isWhole;) {
      const out = new ByteWriter();
      frozen.write(out, MIB);
      isWhole = follower.restore(new ByteReader(out.view()));
    }
    for (const machine of [leader, follower]) {
      expect(apply(machine, [4, 1000], B, [inSession(1)])).toBe(1);
      expect(apply(machine, [4, 1000], A, [inSession(1, 2)])).toBe(100_003);
    }
  }, 900_000);
});
