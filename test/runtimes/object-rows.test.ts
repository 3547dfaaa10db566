/** The storage rows that Cloudflare bills for a Worker's requests, as workerd counts them. */
import { expect, onTestFinished, test } from 'vitest';
import type { Bill } from '../support/billed-worker.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const INSERT = `INSERT INTO t (v) VALUES ('${'x'.repeat(100)}')`;
/** Enough for a checkpoint before the database hibernates. */
const WRITES = 300;

test.skipIf(MISSING_WORKERD !== '')(
  `a lone write costs little more than one row, and one that wakes the object five ${MISSING_WORKERD}`,
  async () => {
    const worker = await WorkerdProcess.create({
      entry: 'test/support/billed-worker.ts',
      strict: false,
    });
    onTestFinished(() => worker.destroy());
    await worker.start();
    async function bill(): Promise<Bill> {
      return (await (await worker.get('/brief')).json()) as Bill;
    }
    /** Sends `count` requests, waits for hibernation, and returns all rows so far. */
    async function run(body: string, count: number): Promise<number> {
      for (let done = 0; done < count; done++) {
        const response = await fetch(`${worker.url}/brief`, { method: 'POST', body });
        expect(response.status, await response.text()).toBe(200);
      }
      await expect.poll(bill).toMatchObject({ isAwake: false });
      return (await bill()).rows;
    }
    let woken = await run('CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)', 1);
    const wakes: number[] = [];
    while (wakes.length < 2) {
      const before = woken;
      woken = await run(INSERT, 1);
      wakes.push(woken - before);
    }
    // The first checkpoint of the new database may fall into one of them.
    expect(Math.min(...wakes)).toBeLessThanOrEqual(5);
    const perWrite = ((await run(INSERT, WRITES)) - woken) / WRITES;
    expect(perWrite).toBeGreaterThan(1);
    expect(perWrite).toBeLessThan(1.4);
  },
  120_000,
);
