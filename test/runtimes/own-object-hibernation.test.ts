/** A node that `startNode` runs in an application's own object stops when idle, so that workerd evicts the object. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, type TestContext, test } from 'vitest';
import { WebSocket } from 'ws';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { eventually, patientClient } from '../support/process-cluster.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const ENTRY = 'test/runtimes/sleeping-worker.ts';
/** workerd evicts an object ten seconds after its node has stopped, and a request would postpone that. */
const EVICTED_MS = 15_000;

async function started({ onTestFinished }: TestContext, entry: string): Promise<WorkerdProcess> {
  const worker = await WorkerdProcess.create({ entry, evicts: true, strict: false });
  onTestFinished(() => worker.destroy());
  await worker.start();
  return worker;
}

describe
  .skipIf(MISSING_WORKERD)
  .concurrent(`own object ${MISSING_WORKERD}`, { timeout: 180_000 }, () => {
    test("the guide's listener hibernates with a socket open, and delivers after a wake", async (context) => {
      const folder = mkdtempSync(join(tmpdir(), 'quorlite-listener-'));
      context.onTestFinished(() => rmSync(folder, { recursive: true }));
      const { code } = fencedBlocks('docs/guides/workers-recipes.md').find((block) =>
        block.code.includes('onApplied'),
      )!;
      const entry = join(folder, 'index.js');
      const open = code.replace('env.QUORLITE_SECRET_API', "'none'");
      writeFileSync(entry, open.replace('super(ctx, env);', "$& console.log('constructed');"));
      const worker = await started(context, entry);
      const constructions = (): number => worker.output.split('constructed').length - 1;
      await worker.post('/v1/execute', { sql: 'CREATE TABLE notes (text)' });
      const socket = new WebSocket(`${worker.url.replace('http', 'ws')}/changes`);
      context.onTestFinished(() => socket.terminate());
      await once(socket, 'open');

      async function write(): Promise<void> {
        const sql = "INSERT INTO notes VALUES ('a')";
        const [[message]] = await Promise.all([
          once(socket, 'message'),
          worker.post('/v1/execute', { sql }),
        ]);
        expect(String(message)).toBe('changed');
      }
      await write();
      const before = constructions();
      for (let rounds = 0; rounds < 3 && constructions() === before; rounds++) {
        await sleep(10_000 + EVICTED_MS);
        await write();
      }
      expect(constructions()).toBe(before + 1);
      await write();
      socket.close();
      expect((await once(socket, 'close'))[0]).toBe(1000);
    });

    test("the object's own alarm wakes it, and TTLs have kept running", async (context) => {
      const worker = await started(context, ENTRY);
      const constructions = async (): Promise<unknown> =>
        (await worker.get('/constructions')).json();
      const db = patientClient(worker.url);
      context.onTestFinished(() => db.close());
      await db.execute('CREATE TABLE alarms (construction)');
      await db.cache('c').set('short', 1, { ttlMs: 8000 });
      await db.cache('c').set('long', 2, { ttlMs: 3_600_000 });
      await worker.get(`/alarm?ms=${EVICTED_MS + 5000}`);
      expect(await constructions()).toBe(1);
      await eventually(async () => (await (await worker.get('/alarms')).json()) === 1);
      expect(await constructions()).toBe(2);
      expect(await db.queryColumn('SELECT * FROM alarms')).toEqual([2]);
      expect(await db.cache('c').getMany(['short', 'long'])).toEqual([undefined, 2]);
    });

    test('in an object that stays in memory, the client and listeners outlive their node', async (context) => {
      const worker = await started(context, ENTRY);
      const expected = {
        restarts: { restarted: true, rows: [1, 2, 3], heard: [] },
        stream: { rows: 1000, restarted: true },
        lock: { restarted: false },
        firstCalls: {
          echoed: [1, 2],
          stale: [1, 2, 3],
          session: [1, 2, 3],
          cached: 'new',
          cacheEntries: 78,
        },
        transaction: { rows: [1] },
        shutdown: { status: 503, code: 'SHUTTING_DOWN' },
      };
      const results = Object.keys(expected).map(async (name) => {
        const text = await (await worker.get(`/case?name=${name}`)).text();
        return [name, text.startsWith('{') ? JSON.parse(text) : worker.output];
      });
      expect(Object.fromEntries(await Promise.all(results))).toEqual(expected);
    });
  });
