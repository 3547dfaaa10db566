/** Records depend only on the log, not on a replica's history. */

import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { VersionedMap } from '../../storage/versioned-map.ts';
import type { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { DEFAULT_SETTINGS } from '../settings/settings.ts';
import { runToCompletion } from '../time-slicing.ts';
import { databases, MAIN_RECORD } from './databases.ts';
import { ModuleRecords } from './records.ts';

interface Expiring {
  readonly endsAt: number;
}

const SHAPE = {
  section: 'lives',
  write: (out: ByteWriter, { endsAt }: Expiring) => out.f64(endsAt),
  read: (input: ByteReader): Expiring => ({ endsAt: input.f64() }),
  endsAt: ({ endsAt }: Expiring) => endsAt,
};

/** A command sets a record with or without a TTL, or deletes it. A failed command has no effect. */
const command = fc.record({
  key: fc.constantFrom('a', 'b', 'c'),
  life: fc.constantFrom(null, 1, 3, 10, Number.POSITIVE_INFINITY),
  ok: fc.boolean(),
});
const entry = fc.record({
  after: fc.nat(4),
  commands: fc.array(command, { maxLength: 5 }),
  /** Another replica starts from a checkpoint here. */
  restart: fc.boolean(),
  /** The commands run twice, as in a redo. */
  twice: fc.boolean(),
});

function restored(records: ModuleRecords<Expiring>): ModuleRecords<Expiring> {
  const other = new ModuleRecords(SHAPE);
  const frozen = records.freeze();
  const pairs = [...frozen.changes(null)].map(([key, value]) => [key, value!] as const);
  frozen.release();
  runToCompletion(other.restore(pairs));
  return other;
}

test('restored and unrestored replicas agree with a naive model', async () => {
  await fc.assert(
    fc.property(fc.array(entry, { maxLength: 40 }), (entries) => {
      const steady = new ModuleRecords(SHAPE);
      let other = new ModuleRecords(SHAPE);
      const naive = new Map<string, number>();
      let now = 0;
      for (const { after, commands, restart, twice } of entries) {
        now += after;
        if (restart) other = restored(other);
        for (const [key, end] of naive) if (end <= now) naive.delete(key);
        for (const records of [steady, other]) records.begin(now);
        for (let run = twice ? 2 : 1; run > 0; run--) {
          for (const records of [steady, other]) records.restart();
          for (const { key, life, ok } of commands) {
            for (const records of [steady, other]) {
              records.set(key, life === null ? null : { endsAt: now + life });
              records.settle(ok);
            }
            if (!ok || run > 1) continue;
            if (life === null) naive.delete(key);
            else naive.set(key, now + life);
            expect([steady.size, other.size]).toEqual([naive.size, naive.size]);
          }
        }
        for (const records of [steady, other]) {
          records.commit(DEFAULT_SETTINGS);
          expect(records.size).toBe(naive.size);
          expect(records.nextExpiry(DEFAULT_SETTINGS)).toBe(Math.min(Infinity, ...naive.values()));
          for (const key of ['a', 'b', 'c']) {
            expect(records.committed(key, now)?.endsAt).toBe(naive.get(key));
          }
        }
        expect(other.digest).toBe(steady.digest);
      }
    }),
    { numRuns: 300 },
  );
});

test('an index lists the same records as a scan', async () => {
  const key = fc.array(fc.constantFrom('a', 'B', '@'), { maxLength: 3 }).map((all) => all.join(''));
  const step = fc.tuple(
    key,
    fc.constantFrom(null, 1, 9, 9),
    key,
    key,
    fc.integer({ min: 1, max: 4 }),
  );
  await fc.assert(
    fc.property(fc.array(step, { minLength: 40 }), (steps) => {
      const scanned = new ModuleRecords(SHAPE);
      const indexed = new ModuleRecords({ ...SHAPE, isIndexed: true });
      for (const [name, endsAt, ...page] of steps) {
        for (const records of [scanned, indexed]) records.put(name, endsAt && { endsAt });
        expect(indexed.list(...page, 5)).toEqual(scanned.list(...page, 5));
      }
    }),
  );
});

test('looking up missing databases does not scan the catalog each time', ({ onTestFinished }) => {
  const records = new ModuleRecords(databases);
  const scans = vi.spyOn(VersionedMap.prototype, 'entries');
  onTestFinished(() => scans.mockRestore());
  for (let id = 1; id <= 1000; id++) {
    const name = `tenants@${id}.db`;
    expect(records.list(name, '', 1, 0)).toEqual([]);
    records.put(name, { ...MAIN_RECORD, name, id });
  }
  expect(scans).toHaveBeenCalledTimes(1);
});
