/**
 * Client suite: acquiring, waiting for and losing locks, and locks as the condition of a
 * transaction.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import type { Lock } from '../../../src/client/modules/locks/client.ts';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

export function testClientLocks(fixture: ClientFixture): void {
  describe('locks', () => {
    test('unknown options are rejected, also by listeners', async () => {
      const { client } = fixture;
      const typo = { ttl: 5 } as never;
      for (const call of [
        () => client.lock('k', typo),
        () => client.semaphore('k', 2, typo),
        () => client.lead('k', () => {}, typo),
        () => client.consume('t', 'g', typo).next(),
        () => client.live('SELECT 1', [], typo).next(),
        async () => client.listen('t', typo),
      ])
        await expect(call()).rejects.toThrow('accepts only the options');
    });

    test('a lock has one holder, and waiters acquire it in FIFO order', async () => {
      const key = 'job/1?#%2F <i>😀\n';
      const clients = [fixture.client, fixture.second];
      const first = await fixture.client.lock(key, { owner: 'first <b>' });
      await expectCode(fixture.second.lock(key, { waitMs: 0 }), 'LOCK_HELD');
      await expectCode(fixture.second.lock(key, { waitMs: 50 }), 'LOCK_HELD');
      const tokens: number[] = [];
      let inside = 0;
      const work = async (lock: Lock): Promise<void> => {
        expect(++inside).toBe(1);
        tokens.push(lock.token);
        await sleep(5);
        inside--;
        await lock.release();
      };
      // A minute of virtual time can pass during the real pauses of this test.
      const working = Array.from({ length: 8 }, (_, i) => {
        return clients[i % 2]!.lock(key, { owner: `${i}`, waitMs: Infinity }).then(work);
      });
      await expect
        .poll(async () => (await fixture.client.locks({ prefix: key }))[0]?.waiting)
        .toBe(8);
      const [entry] = await fixture.second.locks({ prefix: key });
      expect(entry).toMatchObject({ key, token: first.token, owner: 'first <b>', waiting: 8 });
      expect(entry!.waiters.toSorted()).toEqual([...'01234567']);
      await first.release();
      await Promise.all(working);
      expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
      expect(tokens[0]).toBeGreaterThan(first.token);
      expect(first.signal.aborted).toBe(true);
      expect(await fixture.client.locks({ prefix: key })).toEqual([]);
    });

    test('a lock is renewed automatically, and released at the end of its using block', async () => {
      {
        // A renewal must survive a slow sync.
        const ttlMs = 3000;
        await using lock = await fixture.client.lock('renewed', { ttlMs });
        const held = async () => (await fixture.second.locks({ prefix: 'renewed' }))[0];
        // Only a second renewal lets it last this long.
        await expect.poll(async () => (await held())?.heldMs).toBeGreaterThan(1.5 * ttlMs);
        expect(lock.signal.aborted).toBe(false);
        expect(await held()).toMatchObject({ token: lock.token });
      }
      await (await fixture.second.lock('renewed', { waitMs: 0 })).release();
    });

    test('a holder that loses its lock is notified, and its guarded writes fail', async () => {
      const table = await fixture.table('n INTEGER');
      const insert = [{ sql: `INSERT INTO ${table} VALUES (1)` }];
      const lock = await fixture.client.lock('lost', { ttlMs: 3000 });
      expect(await fixture.client.txn(insert, { lock })).toHaveLength(1);
      const waiting = fixture.second.lock('lost', { waitMs: 60_000 });
      // Another client releases it with the fencing token.
      await (await fixture.second.lock('lost', { token: lock.token, ttlMs: 3000 })).release();
      const next = await waiting;
      expect(next.token).toBeGreaterThan(lock.token);
      await expectCode(fixture.client.txn(insert, { lock }), 'LOCK_LOST');
      await expect.poll(() => lock.signal.aborted, { timeout: 20_000 }).toBe(true);
      expect(lock.signal.reason).toMatchObject({ code: 'LOCK_LOST' });
      await lock.release();
      await fixture.second.txn(insert, { lock: next });
      expect(await fixture.client.queryOne(`SELECT count(*) AS n FROM ${table}`)).toEqual({ n: 2 });
      await next.release();
    });

    test('a lock that is not renewed expires and passes to the next waiter', async () => {
      const lock = await fixture.client.lock('hangs', { ttlMs: 500, maxHoldMs: 1, waitMs: 60_000 });
      const next = await fixture.second.lock('hangs', { waitMs: 60_000 });
      await expect.poll(() => lock.signal.aborted, { timeout: 20_000 }).toBe(true);
      await next.release();
    });

    test('a semaphore admits up to its permits, and the next waiter when any holder releases', async () => {
      const { client, second } = fixture;
      const [a, b] = [await client.semaphore('few', 2), await second.semaphore('few', 2)];
      await expectCode(client.semaphore('few', 2, { waitMs: 0 }), 'LOCK_HELD');
      const waiting = client.semaphore('few', 2, { waitMs: 60_000 });
      await b.release();
      const c = await waiting;
      const held = await client.locks({ prefix: 'few' });
      expect(held.map(({ token }) => token)).toEqual([a.token, c.token]);
      await Promise.all([a.release(), c.release()]);
      await expectCode(client.semaphore('few', 0), 'BAD_REQUEST');
    });

    test('lead() campaigns again after losing the lock, and steps down when its work finishes', async () => {
      const { client, second } = fixture;
      let terms = 0;
      const led = client.lead('chief', async (lock) => {
        if (++terms === 1) await (await second.lock('chief', { token: lock.token })).release();
        await client.txn([{ sql: 'SELECT 1' }], { lock });
        return terms;
      });
      expect(await led).toBe(2);
      await expect(second.lead('chief', () => Promise.reject(new Error('own')))).rejects.toThrow(
        'own',
      );
      expect(await client.locks({ prefix: 'chief' })).toEqual([]);
      await expectCode(
        client.lead('', () => {}),
        'BAD_REQUEST',
      );
    });

    test('an aborted wait leaves the queue', async () => {
      const held = await fixture.client.lock('given up');
      const waiting = new AbortController();
      const second = fixture.second.lock('given up', { signal: waiting.signal, waitMs: Infinity });
      const places = async () => (await fixture.client.locks({ prefix: 'given up' }))[0]?.waiting;
      await expect.poll(places).toBe(1);
      waiting.abort();
      await expectCode(second, 'ABORTED');
      await expect.poll(places).toBe(0);
      await held.release();
      await expectCode(fixture.client.lock(''), 'BAD_REQUEST');
      await expectCode(fixture.client.lock('x', { ttlMs: 0 }), 'BAD_REQUEST');
    });
  });
}
