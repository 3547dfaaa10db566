/** Client suite: caches, alone and with SQL in one transaction. */
import { describe, expect, test } from 'vitest';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

export function testClientCache(fixture: ClientFixture): void {
  describe.each([{ volatile: false }, { volatile: true }])(
    'caches, volatile: $volatile',
    (kind) => {
      test('JSON and bytes round-trip', async () => {
        const cache = fixture.client.cache('values <b>&"\u0000😀', kind);
        const key = 'k/1?#%2F <i>😀\n';
        const values = [{ a: [1, null, 'é'] }, 'text', 5.5, null, false, Uint8Array.of(0, 255)];
        for (const value of values) {
          const { version, index } = await cache.set(key, value);
          expect(await fixture.second.cache('values <b>&"\u0000😀', kind).getEntry(key)).toEqual({
            value,
            version,
          });
          expect(await cache.get(key, { consistency: 'session', minIndex: index })).toEqual(value);
        }
        expect(await cache.get(key, { consistency: { maxLagMs: 10_000 } })).toEqual(values.at(-1));
        expect(await cache.get(key, { consistency: 'stale' })).toEqual(values.at(-1));
        await cache.set('other', 1);
        expect(await cache.keys()).toEqual([key, 'other']);
        expect(await cache.keys({ prefix: 'o', consistency: 'session' })).toEqual(['other']);
        expect(await cache.keys({ after: key, limit: 1 })).toEqual(['other']);
        expect(await cache.getMany(['other', 'none', key])).toEqual([1, undefined, values.at(-1)]);
        expect(await cache.getMany([])).toEqual([]);
        expect(await fixture.client.cache('another', kind).get(key)).toBe(undefined);
        expect(await cache.get('none', { consistency: 'stale', integers: 'bigint' })).toBe(
          undefined,
        );
      });

      test('exactly one concurrent caller wins a conditional set or a take', async () => {
        const cache = fixture.client.cache<number>('race', kind);
        const first = await cache.set('n', 0, { onlyIf: 'absent' });
        expect(first).toEqual({ version: first.version, changed: true, index: first.index });
        const onlyIf = { version: first.version };
        const sets = await Promise.all([1, 2, 3].map((n) => cache.set('n', n, { onlyIf })));
        expect(sets.filter(({ changed }) => changed)).toHaveLength(1);
        const { version } = (await cache.getEntry('n'))!;
        expect(version).toBeGreaterThan(first.version);
        expect(sets.map((set) => set.version)).toEqual([version, version, version]);
        const swapped = await cache.swap('n', 7, { onlyIf: 'present' });
        expect([1, 2, 3]).toContain(swapped.previous);
        const taken = await Promise.all([1, 2, 3].map(() => cache.take('n')));
        expect(taken.filter((value) => value !== undefined)).toEqual([7]);
        expect(await cache.swap('n', 8)).not.toHaveProperty('previous');
        expect(await cache.delete('n', { onlyIf })).toMatchObject({ changed: false });
        expect(await cache.delete('n')).toMatchObject({ changed: true, version: 0 });
        await cache.set('n', 9);
        expect(await cache.clear()).toMatchObject({ changed: true });
        expect(await cache.get('n')).toBe(undefined);
      });

      test('concurrent getOrSet calls compute the value once', async () => {
        const clients = [fixture.client, fixture.second];
        let made = 0;
        const make = async (): Promise<number> => {
          made++;
          await new Promise((resolve) => setTimeout(resolve, 30));
          return 7;
        };
        const ask = (i: number): Promise<number> =>
          clients[i % 2]!.cache<number>('made', kind).getOrSet('n', make, { ttlMs: 60_000 });
        expect(await Promise.all(Array.from({ length: 20 }, (_, i) => ask(i)))).toEqual(
          Array(20).fill(7),
        );
        expect(await ask(1)).toBe(7);
        expect(made).toBe(1);
      });

      test('a getOrSet caller that fails or crashes does not block others forever', async () => {
        const cache = fixture.client.cache<string>('makers', kind);
        const failing = cache.getOrSet('a', () => Promise.reject(new Error('no rates')));
        await expect(failing).rejects.toThrow('no rates');
        expect(await fixture.second.cache('makers', kind).getOrSet('a', () => 'rates')).toBe(
          'rates',
        );
        // Simulate the claim of a crashed client.
        if (kind.volatile)
          await fixture.client.cache('quorlite.claims makers', kind).set('b', 0, { ttlMs: 300 });
        else
          await fixture.client.lock('cache 6 makers b', {
            ttlMs: 500,
            maxHoldMs: 1,
            waitMs: 60_000,
          });
        expect(await cache.getOrSet('b', () => 'later')).toBe('later');
        expect(await fixture.client.locks({ prefix: 'cache 6 makers' })).toEqual([]);
        const long = '😀'.repeat(512);
        expect(await fixture.client.cache(long, kind).getOrSet(long, () => 7)).toBe(7);
      });

      test('getOrSet does not undo a concurrent invalidation', async () => {
        const cache = fixture.client.cache<string>('invalidated', kind);
        const other = fixture.second.cache<string>('invalidated', kind);
        const invalidations: (() => Promise<unknown>)[] = [
          () => other.delete('k'),
          () => other.take('k'),
          () => other.clear(),
          () => other.set('k', 'new', { onlyIf: 'present' }),
          () => other.delete('k', { onlyIf: 'present' }),
          () => other.set('k', 'new').then(() => other.delete('k')),
        ];
        if (!kind.volatile) {
          invalidations.push(
            () => fixture.second.txn([{ cache: 'invalidated', key: 'k', delete: true }]),
            () => fixture.second.txn([{ cache: 'invalidated', clear: true }]),
          );
        }
        for (const invalidate of invalidations) {
          expect(await cache.getOrSet('k', () => invalidate().then(() => 'old'))).toBe('old');
          expect(await cache.get('k'), String(invalidate)).toBe(undefined);
        }
      });

      test('getOrSet keeps a newer value, and ignores writes to other keys', async () => {
        const cache = fixture.client.cache<string | null>('newer', kind);
        const other = fixture.second.cache<string | null>('newer', kind);
        for (const [key, onlyIf] of [['a'], ['b', 'absent']] as const) {
          const make = (): Promise<string> => other.set(key, null, { onlyIf }).then(() => 'old');
          expect([await cache.getOrSet(key, make), await cache.get(key)]).toEqual([null, null]);
        }
        await cache.getOrSet('c', () => other.delete('a').then(() => 'made'));
        expect(await cache.get('c')).toBe('made');
      });

      test('a key is missing while getOrSet computes its value', async () => {
        const cache = fixture.client.cache<string>('reserved', kind);
        await cache.getOrSet('k', async () => {
          expect(await cache.getEntry('k')).toBe(undefined);
          expect(await cache.get('k', { consistency: 'stale' })).toBe(undefined);
          expect(await cache.keys()).toEqual([]);
          expect(await cache.delete('k')).toMatchObject({ changed: false, version: 0 });
          return 'made';
        });
        await expect(cache.getOrSet('k', () => Promise.reject(new Error()))).rejects.toThrow();
        expect(await cache.clear()).toMatchObject({ changed: false });
      });

      test('getOrSet returns the same form on a miss as on a hit', async () => {
        const cache = fixture.client.cache('forms', kind);
        const make = (): unknown => ({ seen: new Date(0), gone: undefined });
        for (const _ of ['miss', 'hit'])
          expect(await cache.getOrSet('k', make)).toStrictEqual({ seen: new Date(0).toJSON() });
      });

      test('values that JSON cannot represent are rejected, and the structured encoding preserves them', async () => {
        const value = { at: new Date(5), ids: new Map([[2n ** 63n, new Set([Number.NaN])]]) };
        const plain = fixture.client.cache('structured', kind);
        await expectCode(plain.set('a', value), 'BAD_REQUEST');
        await expectCode(plain.swap('a', value), 'BAD_REQUEST');
        await expectCode(
          plain.getOrSet('a', () => value),
          'BAD_REQUEST',
        );
        expect(await plain.keys()).toEqual([]);
        const cache = fixture.client.cache('structured', { ...kind, encoding: 'structured' });
        const seen = [
          await cache.getOrSet('a', () => value),
          await cache.get('a'),
          await cache.get('a', { consistency: 'stale' }),
          ...(await cache.getMany(['a'])),
          (await cache.swap('a', value)).previous,
        ];
        expect(seen).toEqual(Array(5).fill(value));
        expect(await plain.get('a')).toMatchObject({ at: { $date: value.at.toJSON() } });
        expect(await cache.take('a')).toEqual(value);
      });

      test('entries expire after their TTL', async () => {
        const cache = fixture.client.cache('short', kind);
        await cache.set('a', 1, { ttlMs: 50 });
        await cache.set('b', 1, { ttlMs: 3_600_000 });
        await cache.set('b', 2, { keepTtl: true });
        await expect
          .poll(() => cache.getMany(['a', 'b']), { timeout: 10_000 })
          .toEqual([undefined, 2]);
      });

      test('errors name the invalid argument and its valid values', async () => {
        const cache = fixture.client.cache('wrong', kind);
        const wrong: [() => Promise<unknown>, string][] = [
          [() => cache.set('a', undefined), 'bytes or JSON, not undefined'],
          [() => cache.set('a', 1n), 'cannot be serialized as JSON'],
          [() => cache.set('a', 1, { ttlMs: 0 }), 'ttlMs must be a positive integer'],
          [
            () => cache.set('a', 1, { onlyIf: 'never' as 'absent' }),
            "onlyIf takes 'absent', 'present'",
          ],
          [() => cache.set('a', 1, { onlyIf: { version: -1 } }), 'onlyIf takes'],
          [() => cache.set('', 1), 'a key must be a string of 1 to 1024 characters'],
          [() => cache.get('x'.repeat(1025)), 'a key must be a string'],
          [() => cache.getMany(Array(1001).fill('x')), 'at most 1000 keys'],
          [() => fixture.client.cache('', kind).clear(), 'the name of a cache must be a string'],
          [() => fixture.client.txn([{ cache: 'a', key: 'b' }]), 'one of set, delete and clear'],
        ];
        for (const [call, words] of wrong) {
          expect((await expectCode(call(), 'BAD_REQUEST')).message).toContain(words);
        }
      });
    },
  );

  describe('caches in transactions', () => {
    test('cache steps are atomic with SQL', async () => {
      const { client } = fixture;
      const table = await fixture.table('id INTEGER PRIMARY KEY');
      const insert = { sql: `INSERT INTO ${table} VALUES (1)` };
      const count = { cache: 'rows', key: table, set: { count: 1 } };
      await client.txn([insert, count]);
      await expectCode(client.txn([{ ...count, set: 2 }, insert]), 'SQL_CONSTRAINT');
      expect(await client.cache('rows').get(table)).toEqual({ count: 1 });
      const taken = { ...count, onlyIf: 'absent' } as const;
      const error = await expectCode(client.txn([insert, taken]), 'VERSION_MISMATCH');
      expect(error.statement).toBe(1);
      await client.txn([{ cache: 'rows', clear: true }]);
      expect(await client.cache('rows').get(table)).toBe(undefined);
    });

    test('cache steps accept an encoding', async () => {
      const { client } = fixture;
      const step = { cache: 'encoded', key: 'k', set: { bytes: Uint8Array.of(1) } };
      await expectCode(client.txn([step]), 'BAD_REQUEST');
      await client.txn([{ ...step, encoding: 'structured' }]);
      expect(await client.cache('encoded', { encoding: 'structured' }).get('k')).toEqual(step.set);
      await expectCode(client.txn([{ ...step, encoding: 'v8' as 'json' }]), 'BAD_REQUEST');
    });

    test('volatile caches have a separate namespace, and are rejected in transactions', async () => {
      const { client } = fixture;
      await client.cache('kinds', { volatile: true }).set('a', 'volatile');
      const durable = { cache: 'kinds', key: 'a', set: 'durable' };
      const volatile = { ...durable, volatile: true };
      const error = await expectCode(client.txn([durable, volatile]), 'BAD_REQUEST');
      expect(error).toMatchObject({ statement: 1, outcome: 'not-applied' });
      expect(error.message).toContain('a volatile cache cannot be part of a transaction');
      expect(await client.cache('kinds').get('a')).toBe(undefined);
      expect(await client.cache('kinds', { volatile: true }).get('a')).toBe('volatile');
    });
  });
}
