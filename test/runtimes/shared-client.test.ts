/** Clients that the requests of a Worker share. One workerd runs the database, and a Worker for each compatibility date. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connectSql } from '../../src/client/remote/sql-client.ts';
import { SECRET } from '../support/access.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { type Miniflare, startMiniflare } from '../support/miniflare.ts';
import { freePorts } from '../support/process-cluster.ts';
import { bundleWorker } from '../support/workerd-kit.ts';
import { MISSING_MINIFLARE } from './miniflare-kit.ts';
import type { Order } from './shared-client-worker.ts';

/** At the first two, a promise continues in the request that resolves it. */
const ALL_DATES = ['2022-01-01', '2024-04-03', '2026-04-01'];
const DATES = ciOrCampaign(ALL_DATES.slice(1), ALL_DATES);
const ORDERED = ['shortLived', 'tokenFunction', 'binding', 'url', 'drizzle', 'kysely', 'prisma'];
const UNORDERED = ['d1', 'connectSql', 'transaction', 'kyselyTransaction'];

describe.skipIf(MISSING_MINIFLARE !== '')(`a shared client ${MISSING_MINIFLARE}`, () => {
  let folder: string;
  let miniflare: Miniflare;

  async function bundle(name: string, entry: string): Promise<object> {
    const root = join(folder, name);
    mkdirSync(root);
    const wasm = await bundleWorker(root, { entry, strict: false });
    const modules = [
      { type: 'ESModule', path: join(root, 'worker.js') },
      ...wasm.map((file) => ({ type: 'CompiledWasm', path: join(root, file) })),
    ];
    return { modulesRoot: root, modules };
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-shared-client-'));
    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const QUORLITE = { className: 'QuorliteNode', useSQLite: true };
    const database = {
      ...(await bundle('database', 'worker/index.js')),
      name: 'database',
      compatibilityDate: '2026-04-01',
      bindings: { QUORLITE_LOG: 'silent', QUORLITE_SECRET_API: SECRET },
      durableObjects: { QUORLITE },
    };
    const script = await bundle('application', 'test/runtimes/shared-client-worker.ts');
    const applications = DATES.map((date) => ({
      ...script,
      name: date,
      compatibilityDate: date,
      bindings: { SECRET, URL: url },
      durableObjects: { QUORLITE: { ...QUORLITE, scriptName: 'database' }, KEEPER: 'Keeper' },
      unsafeDirectSockets: [{ host: '127.0.0.1' }],
    }));
    miniflare = startMiniflare({
      port,
      workers: [database, ...applications],
    });
    await miniflare.ready;
    const db = connectSql(url, { token: SECRET, timeoutMs: 50_000 });
    await db.execute('CREATE TABLE t (tag TEXT, n INTEGER)');
  });

  afterAll(async () => {
    await miniflare?.dispose();
    rmSync(folder, { recursive: true, force: true });
  });

  describe.each(DATES)('at %s', { timeout: 120_000 }, (date) => {
    async function send<T>(
      order: Order,
      path = '/',
      signal: AbortSignal | null = null,
    ): Promise<T> {
      const url = new URL(path, await miniflare.unsafeGetDirectURL(date));
      const body = JSON.stringify({ ...order, tag: `${date} ${order.tag}` });
      return (await fetch(url, { method: 'POST', body, signal })).json() as Promise<T>;
    }

    function counts(): Promise<{ tokens: number; stalled: number }> {
      return send({ action: 'counts' });
    }

    async function expectWrites(via: string, writes: number): Promise<void> {
      const tag = crypto.randomUUID();
      expect(await send({ action: 'write', via, tag, writes })).toEqual(
        Array(writes).fill('written'),
      );
      const stored = await send<number[]>({ action: 'read', tag });
      expect(ORDERED.includes(via) ? stored : stored.sort()).toEqual([...Array(writes).keys()]);
    }

    test.each([...ORDERED, ...UNORDERED])(
      '%s serves concurrent requests after one has ended during a call',
      async (via) => {
        // An abandoned transaction would keep the write lock until its idle timeout.
        await send({
          action: 'abandon',
          via: /transaction/i.test(via) ? 'shortLived' : via,
          writes: 2,
        });
        await Promise.all([1, 2, 3, 8].map((writes) => expectWrites(via, writes)));
      },
    );

    test.each(['tokenFunction', 'url', 'connectSql'])(
      '%s keeps its token for later requests',
      async (via) => {
        await expectWrites(via, 1);
        const before = await counts();
        await expectWrites(via, 1);
        expect(await counts()).toEqual(before);
      },
    );

    test('the events of a Durable Object share one order of writes', async () => {
      const tag = 'object';
      await send({ action: 'abandon', tag, writes: 8 }, '/object');
      expect(await send({ action: 'write', tag }, '/object')).toEqual(['written']);
      expect(await send({ action: 'read', tag })).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 0]);
    });

    test('a disconnected visitor blocks no write, and close reaches other requests', async () => {
      const order = { action: 'write', via: 'stalled' } as const;
      const visitor = new AbortController();
      const disconnected = send(order, '/', visitor.signal).catch(() => {});
      await expect.poll(counts).toMatchObject({ stalled: 1 });
      visitor.abort();
      await disconnected;
      const pending = send({ ...order, writes: 2 });
      await expect.poll(counts).toMatchObject({ stalled: 2 });
      expect(await send({ ...order, action: 'close' })).toBeNull();
      const refused = { code: 'SHUTTING_DOWN', outcome: 'not-applied' };
      expect(await send(order)).toMatchObject([refused]);
      expect(await pending).toMatchObject([{ ...refused, outcome: 'unknown' }, refused]);
      expect(await counts()).toMatchObject({ stalled: 2 });
    });

    test('close ends the lock, live query and transaction of an ended request', async () => {
      const order = { via: 'leftOpen', tag: 'left open' };
      expect(await send({ ...order, action: 'leaveOpen' })).toBeNull();
      expect(await send({ ...order, action: 'close' })).toBeNull();
      expect(await send({ action: 'write', tag: order.tag })).toEqual(['written']);
      expect(await send({ action: 'read', tag: order.tag })).toEqual([0]);
    });

    test('a custom fetch serves a second request, but a stub refuses it', async () => {
      await expectWrites('ownFetch', 1);
      expect(await send({ action: 'write', via: 'ownFetch' })).toEqual(['written']);
      await send({ action: 'counts', via: 'stub' });
      expect(await send({ action: 'write', via: 'stub' })).toMatchObject([
        { message: expect.stringMatching(/(different|another) request/) },
      ]);
    });
  });
});
