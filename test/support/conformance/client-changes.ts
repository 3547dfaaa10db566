/** Client suite: the change feed, from the present and after a position. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { engineUnderTest } from '../engine.ts';
import { nextEvents } from '../feed-reader.ts';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

export function testClientChanges(fixture: ClientFixture): void {
  describe('change feed', () => {
    test('reports committed changes once enabled, and resumes on another client', async () => {
      const { client, second } = fixture;
      const table = await fixture.table('id INTEGER PRIMARY KEY, v');
      expect((await expectCode(client.changes().next(), 'NOT_SUPPORTED')).hint).toContain(
        'changeMs',
      );
      await client.settings.set({ changeMs: 3_600_000 });
      onTestFinished(async () => void (await client.settings.set({ changeMs: 0 })));
      const stop = new AbortController();
      const tables = [table];
      const feed = client.changes({ tables, signal: stop.signal });
      await fixture.table('other');
      const values = [new Uint8Array([0, 255]), 2n ** 62n, '<b>\n😀'];
      const sql = `INSERT INTO ${table} VALUES (?, ?)`;
      for (const [id, v] of values.entries()) await client.execute(sql, [id, v]);
      const events = await nextEvents(feed, 3);
      const hasHook = engineUnderTest().id.name === 'sqlite';
      expect(events.map(({ changes }) => changes)).toEqual(
        values.map((v, id) => [
          hasHook
            ? { op: 'insert', table, key: { id }, rowid: id, after: { id, v } }
            : { op: 'reset', table },
        ]),
      );
      expect(await nextEvents(second.changes({ tables, after: events[0]!.id }), 2)).toEqual(
        events.slice(1),
      );
      await expectCode(second.changes({ after: 1 }).next(), 'INDEX_GONE');
      await expectCode(second.changes({ tables: [] }).next(), 'BAD_REQUEST');
      const waiting = feed.next();
      stop.abort();
      await expectCode(waiting, 'ABORTED');
    });
  });
}
