/** Client suite: status, metrics, snapshot, export, ready. */
import { describe, expect, test } from 'vitest';
import { withShortTimeout } from '../short-timeout.ts';
import type { ClientFixture } from './client.ts';
import { collect, expectCode, join } from './client-support.ts';

export function testClientCluster(fixture: ClientFixture): void {
  describe('cluster', () => {
    test('ready', async () => {
      await expect(fixture.client.ready()).resolves.toBeUndefined();
    });

    test('status', async () => {
      const { client } = fixture;
      const status = await client.status();
      expect(status.clusterId).toMatch(/^[0-9a-f]{14}$/);
      expect(status.leader).toBeGreaterThan(0);
      expect(status.members.some(({ id }) => id === status.leader)).toBe(true);
      expect((await client.cluster.status()).clusterId).toBe(status.clusterId);
    });

    test('metrics', async () => {
      const metrics = await fixture.client.metrics();
      expect(metrics.length).toBeGreaterThan(5);
      for (const { name, type, help, value, histogram } of metrics) {
        expect(name).toMatch(/^quorlite_[a-zA-Z0-9_]+$/);
        expect(['counter', 'gauge']).toContain(type);
        expect(typeof value).toBe('number');
        expect(help).not.toBe('');
        // Counters, and only counters, have these suffixes.
        const ending = histogram ? /_(bucket|sum|count)$/ : /_total$/;
        expect(ending.test(name), name).toBe(type === 'counter');
      }
      const counters = metrics.filter(({ type }) => type === 'counter').map(({ name }) => name);
      for (const what of ['redos', 'canonical_runs', 'engine_crashes', 'reader_crashes']) {
        expect(counters).toContain(`quorlite_${what}_total`);
      }
      expect(new Set(metrics.map(({ name, labels }) => JSON.stringify([name, labels]))).size).toBe(
        metrics.length,
      );
    });

    test('snapshot', async () => {
      const { client } = fixture;
      await fixture.table('n');
      const { index } = await client.snapshot({ timeoutMs: 20_000 });
      expect(index).toBeGreaterThan(0);
    });

    test('export is a SQLite file, in chunks', async () => {
      const { client } = fixture;
      const table = await fixture.table('b');
      await client.execute(`INSERT INTO ${table} VALUES (zeroblob(1500000))`);
      const chunks = await collect(client.export({ consistency: 'linearizable' }));
      expect(chunks.length).toBeGreaterThan(1);
      const file = join(chunks);
      expect(new TextDecoder().decode(file.subarray(0, 15))).toBe('SQLite format 3');
      const view = new DataView(file.buffer);
      expect(file.length).toBe(view.getUint16(16) * view.getUint32(28));
      expect(file.length).toBeGreaterThan(1_500_000);
    });

    test('export supports other formats, and rejects unknown tables and options', async () => {
      const { client } = fixture;
      const table = await fixture.table('a, b');
      await client.execute(`INSERT INTO ${table} VALUES (NULL, ''), (1.0, '1')`);
      const tables = [table];
      const csv = join(await collect(client.export({ format: 'csv', tables })));
      expect(new TextDecoder().decode(csv)).toBe('a,b\n,""\n1.0,"1"\n');
      expect(join(await collect(client.export({ tables }))).length).toBe(2 * 4096);
      await expectCode(collect(client.export({ tables: ['no such'] })), 'NOT_FOUND');
      expect(() => client.export({ table } as object)).toThrow("option 'table'");
    });

    test('export can be cancelled early', async () => {
      const { client } = fixture;
      for await (const chunk of client.export()) {
        expect(chunk.length).toBeGreaterThan(0);
        break;
      }
      expect(await client.queryOne('SELECT 1 AS one')).toEqual({ one: 1 });
    });

    test.each([
      { id: 0, url: 'http://x:1' },
      { id: 1.5, url: 'http://x:1' },
      { id: 99, url: '' },
    ])('adding %j is refused', async (member) => {
      await expectCode(fixture.client.cluster.add(member), 'BAD_REQUEST');
    });

    test('adding the id or URL of a live member is rejected immediately', async () => {
      const { cluster } = fixture.client;
      const { leader, members } = await cluster.status();
      const { url } = members.find(({ id }) => id === leader)!;
      const elsewhere = { id: leader!, url: 'http://127.0.0.1:9' };
      expect((await expectCode(cluster.add(elsewhere), 'BAD_REQUEST')).message).toContain(url);
      await expectCode(cluster.add({ id: 97, url }), 'BAD_REQUEST');
      expect((await cluster.add({ id: leader!, url })).members).toHaveLength(members.length);
    });

    test('adding an unreachable node times out with its URL', async () => {
      const { cluster } = fixture.client;
      const url = 'http://127.0.0.1:9';
      // Only the leader's error has the URL, and it must arrive before the client's own timeout.
      const { message } = await withShortTimeout(
        1000,
        (timeoutMs) => expectCode(cluster.add({ id: 97, url }, { timeoutMs }), 'TIMEOUT'),
        (error) => !error.message.includes(url),
      );
      expect(message).toContain(url);
    });

    test('removing or promoting a non-member is rejected', async () => {
      const { cluster } = fixture.client;
      await expectCode(cluster.remove(98), 'NOT_FOUND');
      await expectCode(cluster.promote(98), 'NOT_FOUND');
    });
  });
}
