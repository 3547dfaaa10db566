/** Client suite: counters, alone and with SQL in one transaction. */
import { describe, expect, test } from 'vitest';
import { ref } from '../../../src/client/ref.ts';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

export function testClientCounters(fixture: ClientFixture): void {
  describe('counters', () => {
    test('add, set, get and delete', async () => {
      const hits = fixture.client.counter('hits');
      expect(await hits.get()).toBe(0);
      expect(await hits.add()).toEqual({ value: 1, changed: true, index: expect.any(Number) });
      expect(await hits.add(-5)).toMatchObject({ value: -4, changed: true });
      const { index } = await hits.set(40);
      const other = fixture.second.counter('hits');
      expect(await other.get()).toBe(40);
      expect(await other.get({ consistency: 'session', minIndex: index })).toBe(40);
      expect(await other.get({ consistency: { maxLagMs: 10_000 } })).toBe(40);
      expect(await hits.get({ integers: 'bigint' })).toBe(40n);
      expect(await hits.delete()).toMatchObject({ changed: true });
      expect(await hits.delete()).toMatchObject({ changed: false });
      expect(await hits.get({ consistency: 'session' })).toBe(0);
    });

    test('are listed by name, with pagination', async () => {
      for (const name of ['list:c', 'list:a', 'list:b <i>"'])
        await fixture.client.counter(name).add();
      const first = await fixture.second.counters({ prefix: 'list:', limit: 2 });
      expect(first).toEqual(['list:a', 'list:b <i>"'].map((name) => ({ name, value: 1 })));
      const after = first.at(-1)!.name;
      const rest = await fixture.client.counters({ prefix: 'list:', after, integers: 'bigint' });
      expect(rest).toEqual([{ name: 'list:c', value: 1n }]);
      await expectCode(fixture.client.counters({ limit: 0 }), 'BAD_REQUEST');
    });

    test('hold 64-bit integers and reject overflow', async () => {
      const counter = fixture.client.counter('large');
      const most = 2n ** 63n - 1n;
      expect(await counter.set(most - 1n)).toMatchObject({ value: most - 1n });
      expect(await counter.add()).toMatchObject({ value: most });
      await expectCode(counter.add(), 'COUNTER_OVERFLOW');
      await expectCode(counter.add(2n ** 64n), 'BAD_REQUEST');
      await expectCode(counter.add(0.5), 'BAD_REQUEST');
      expect(await counter.get()).toBe(most);
    });

    test('work as a rate limiter, with bounds and a TTL in one command', async () => {
      const tries = fixture.client.counter('tries:<b>ada</b> & 😀');
      const limit = { max: 2, ttlMs: 3_600_000 };
      const allowed = await Promise.all([1, 2, 3, 4].map(() => tries.add(1, limit)));
      expect(allowed.filter(({ changed }) => changed)).toHaveLength(2);
      const short = fixture.client.counter('short');
      await short.add(1, { ttlMs: 50 });
      await expect.poll(() => short.get(), { timeout: 10_000 }).toBe(0);
      await expectCode(short.add(1, { ttlMs: -1 }), 'BAD_REQUEST');
      await expectCode(fixture.client.counter('').get(), 'BAD_REQUEST');
    });

    test('are atomic with SQL in a transaction', async () => {
      const { client } = fixture;
      const table = await fixture.table('number INTEGER PRIMARY KEY');
      const insert = { sql: `INSERT INTO ${table} VALUES (?)`, params: [ref(0, 'value')] };
      await client.counter('stock').set(1);
      const sell = [{ counter: 'invoices', add: 1 }, insert, { counter: 'stock', add: -1, min: 0 }];
      const [invoice, , stock] = await client.txn(sell);
      expect([invoice!.rows, stock!.rows]).toEqual([[{ value: 1 }], [{ value: 0 }]]);
      const error = await expectCode(client.txn(sell), 'EXPECTATION_FAILED');
      expect(error.statement).toBe(2);
      expect(await client.counter('invoices').get()).toBe(1);
      expect(await client.query(`SELECT * FROM ${table}`)).toEqual([{ number: 1 }]);
      await client.txn([{ counter: 'stock', delete: true }]);
      await expectCode(client.txn([{ counter: 'stock' }]), 'BAD_REQUEST');
    });
  });
}
