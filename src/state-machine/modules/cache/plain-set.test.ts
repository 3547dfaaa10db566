import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { QuorliteError } from '../../../util/error.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import { type SqlInput, writeParams } from '../../../wire/value.ts';
import { readArguments } from './encoded.ts';
import { setPlain } from './plain-set.ts';
import { set } from './rules.ts';
import { Store } from './store/store.ts';

const AT = {
  elapsed: 50,
  settings: { valueBytes: 300, cacheBytes: 1e6, resultBytes: 0 },
  strict: false,
};

function mostly<T extends SqlInput>(usual: T[], odd: T[]) {
  return fc.constantFrom(...usual, ...usual, ...usual, ...usual, ...odd);
}

const call = fc.record({
  params: fc.tuple(
    mostly<SqlInput>(['a', 'ä'], ['', 1]),
    mostly<SqlInput>(['k', 'l', 'm'.repeat(127)], ['', 'm'.repeat(128), '\ufeffk', 7]),
    mostly<SqlInput>(['1', '"ü"', Uint8Array.of(200), 'x'.repeat(300)], ['x'.repeat(301), null]),
    mostly([null, 1, 2 ** 40], [0, -1, 0.5]),
    mostly<SqlInput>([null], ['absent']),
    mostly([false], [true]),
    mostly([false], [true]),
  ),
  count: mostly([3, 7], [2, 4]),
  damage: fc.oneof(fc.constant(null), fc.constant(null), fc.tuple(fc.nat(24), fc.nat(255))),
});

type Call = typeof call extends fc.Arbitrary<infer T> ? T : never;

function bytesOf({ params, count, damage }: Call): Uint8Array {
  const out = new ByteWriter();
  writeParams(out, params.slice(0, count));
  if (damage) out.bytes[damage[0]] = damage[1];
  return out.view();
}

function byRule(store: Store, bytes: Uint8Array): number {
  return set(readArguments(new ByteReader(bytes), true))(store, AT).rows![0]![1] as number;
}

function attempt(run: () => number): number | string {
  try {
    return run();
  } catch (error) {
    return (error as QuorliteError).code;
  }
}

test('the fast path of set either matches the general rule or does nothing', async () => {
  let taken = 0;
  const property = fc.property(fc.array(call, { maxLength: 20 }), (calls) => {
    // Durable stores have a digest of all their bytes.
    const [quick, ruled] = [new Store(1, new Map()), new Store(1, new Map())];
    for (const bytes of calls.map(bytesOf)) {
      const version = attempt(() => setPlain(quick, new ByteReader(bytes), AT));
      if (typeof version === 'number' && version > 0) taken++;
      expect(version || attempt(() => byRule(quick, bytes))).toBe(
        attempt(() => byRule(ruled, bytes)),
      );
      expect([quick.digest, quick.entries, quick.nextEnd]).toEqual([
        ruled.digest,
        ruled.entries,
        ruled.nextEnd,
      ]);
    }
  });
  await fc.assert(property, { seed: 1, numRuns: 1000 });
  expect(taken).toBeGreaterThan(1000);
});
