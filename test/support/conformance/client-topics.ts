/**
 * Client suite: topics. Events are published alone and in transactions, and received from the
 * present or after an index.
 */
import { describe, expect, test } from 'vitest';
import type { TopicEvent } from '../../../src/client/modules/topics/client.ts';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

/** Returns the next `count` events of a listener. */
async function take<T>(
  events: AsyncIterator<TopicEvent<T>>,
  count: number,
): Promise<TopicEvent<T>[]> {
  const taken: TopicEvent<T>[] = [];
  while (taken.length < count) {
    const { done, value } = await events.next();
    if (done) break;
    taken.push(value);
  }
  return taken;
}

export function testClientTopics(fixture: ClientFixture): void {
  describe('topics', () => {
    test('every listener gets every event, in log order', async () => {
      const topic = 'a/1?#%2F <i>😀\n';
      const clients = [fixture.client, fixture.second];
      const { index: after } = await fixture.client.notify(topic, 'before');
      const listeners = [
        fixture.client.listen<number>(topic),
        ...clients.map((client) => client.listen<number>(topic, { after })),
      ];
      const bytes = new Uint8Array([0, 255]);
      await fixture.client.notify(topic, bytes);
      const sent = Array.from({ length: 50 }, (_, i) => i);
      await Promise.all(sent.map((i) => clients[i % 2]!.notify(topic, i)));
      const heard = await Promise.all(listeners.map((events) => take(events, 51)));
      const [first, ...rest] = heard[0]!.map(({ value }) => value);
      expect(first).toEqual(bytes);
      expect(rest.toSorted((a, b) => a - b)).toEqual(sent);
      for (const events of heard) expect(events).toEqual(heard[0]);
      const indexes = heard[0]!.map(({ index }) => index);
      expect(indexes).toEqual(indexes.toSorted((a, b) => a - b));
    });

    test('values that JSON cannot represent are rejected, and the structured encoding preserves them', async () => {
      const { client } = fixture;
      const topic = 'structured';
      const encoding = 'structured';
      const value = { at: new Date(5), tags: new Set(['a']), id: 2n ** 63n, rate: Number.NaN };
      await expectCode(client.notify(topic, value), 'BAD_REQUEST');
      await expectCode(client.txn([{ topic, notify: value }]), 'BAD_REQUEST');
      await client.notify(topic, value, { encoding });
      await client.txn([{ topic, notify: value, encoding }]);
      for (const events of [
        client.listen(topic, { after: 0, encoding }),
        client.consume(topic, 'g', { encoding }),
      ]) {
        expect((await take(events, 2)).map((event) => event.value)).toEqual([value, value]);
        await events.return!();
      }
      await client.deleteGroup(topic, 'g');
    });

    test('a transaction publishes only if it commits, and a listener can resume between its events', async () => {
      const table = await fixture.table('id INTEGER PRIMARY KEY');
      const order = { sql: `INSERT INTO ${table} VALUES (7)` };
      const notices = ['a', { b: [null] }, 'c'].map((notify) => ({ topic: table, notify }));
      const results = await fixture.client.txn([notices[0]!, order, ...notices.slice(1)]);
      expect(results).toHaveLength(4);
      const { index } = results[0]!;
      await expectCode(fixture.client.txn([...notices, order]), 'SQL_CONSTRAINT');
      await fixture.client.notify(table, 'd');
      const all = await take(fixture.second.listen(table, { after: 0 }), 4);
      expect(all.map(({ value }) => value)).toEqual(['a', { b: [null] }, 'c', 'd']);
      expect(all.slice(0, 3).map((event) => event.index)).toEqual([index, index, index]);
      for (const [i, { id }] of all.slice(0, 3).entries()) {
        const rest = fixture.second.listen(table, { after: id });
        expect(await take(rest, 3 - i)).toEqual(all.slice(i + 1));
      }
      // A read at the event's index sees the rows that were committed with it.
      const count = `SELECT count(*) AS n FROM ${table}`;
      const fresh = { consistency: 'session', minIndex: index } as const;
      expect(await fixture.second.queryOne(count, [], fresh)).toEqual({ n: 1 });
      const list = await fixture.second.topics({ prefix: table });
      expect(list).toEqual([{ topic: table, events: 4, oldest: index, newest: all[3]!.index }]);
    });

    test('a waiting listener receives events immediately, until its signal aborts', async () => {
      const listening = new AbortController();
      // Without `after`, the other client's event could overtake the subscription.
      const events = fixture.client.listen('waits', { after: 0, signal: listening.signal });
      const next = events.next();
      await fixture.second.notify('waits', null);
      expect(await next).toMatchObject({ done: false, value: { value: null } });
      const last = events.next();
      listening.abort();
      await expectCode(last, 'ABORTED');
      expect(await events.next()).toEqual({ done: true, value: undefined });
    });

    test('each event goes to one member of a group, and to another when that one leaves', async () => {
      const { client, second } = fixture;
      const [topic, group] = ['work/<i>', 'a "b"\n'];
      const [a, b] = [client.consume(topic, group), second.consume(topic, group)];
      const waiting = a.next();
      await client.txn([1, new Uint8Array([2]), 3].map((notify) => ({ topic, notify })));
      const { value: first } = await waiting;
      expect(first).toMatchObject({ value: 1, attempt: 1 });
      expect((await b.next()).value.value).toEqual(new Uint8Array([2]));
      const groups = () => client.groups({ prefix: `${topic}/` });
      expect(await groups()).toEqual([{ topic, group, waiting: 1, taken: 2, gaps: 0 }]);
      await a.return!();
      expect(first.signal.aborted).toBe(true);
      const { value: again } = await b.next();
      expect(again).toMatchObject({ id: first.id, value: 1, attempt: 2 });
      await expectCode(client.txn([first.receipt]), 'LOCK_LOST');
      await expectCode(client.txn([again.receipt, { sql: 'nonsense' }]), 'SQL_ERROR');
      await client.txn([again.receipt]);
      await (await b.next()).value.retry(50);
      const { value: last } = await b.next();
      expect([last.value, last.attempt, await last.ack()]).toEqual([3, 2, true]);
      await b.return!();
      expect(await groups()).toMatchObject([{ waiting: 0, taken: 0 }]);
      expect(await client.deleteGroup(topic, group)).toBe(true);
      expect(await client.deleteGroup(topic, group)).toBe(false);
    });

    test('a group member that hangs loses its event; a waiting one stops on abort', async () => {
      const { client, second } = fixture;
      const { index: after } = await client.notify('hangs', 'old');
      await client.notify('hangs', 'new');
      const { value: hung } = await client
        .consume('hangs', 'g', { after, ttlMs: 200, maxHoldMs: 1 })
        .next();
      const stop = new AbortController();
      const other = second.consume('hangs', 'g', { signal: stop.signal });
      expect((await other.next()).value).toMatchObject({ value: 'new', attempt: 2 });
      expect(await hung.ack()).toBe(false);
      const waiting = other.next();
      stop.abort();
      await expectCode(waiting, 'ABORTED');
      expect(await client.groups({ prefix: 'hangs/' })).toMatchObject([{ waiting: 0, taken: 0 }]);
      await expectCode(client.consume('hangs', 'a/b').next(), 'BAD_REQUEST');
    });

    test('rejects invalid topics, events and positions', async () => {
      await expectCode(fixture.client.notify('', 1), 'BAD_REQUEST');
      await expectCode(fixture.client.notify('t', undefined), 'BAD_REQUEST');
      await expectCode(fixture.client.listen('t', { after: 'soon' }).next(), 'BAD_REQUEST');
      await expectCode(fixture.client.listen('t', { after: -1 }).next(), 'BAD_REQUEST');
      const misspelt = { topic: 't', notify: 1, ttlMs: 5 };
      await expectCode(fixture.client.txn([misspelt]), 'BAD_REQUEST');
    });
  });
}
