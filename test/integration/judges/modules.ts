/**
 * Records counter and lock calls as register operations. A lock's value is its holder's fencing
 * token, or 0.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { QuorliteError } from '../../../src/util/error.ts';
import { patientClient } from '../../support/process-cluster.ts';
import { now, type Operation } from './registers.ts';

const COUNTER = 100;
const LOCK = 101;

/**
 * Runs one client per node until `isOver`. Clients wait for every response, and no lease expires.
 */
export async function recordModules(
  urls: readonly string[],
  isOver: () => boolean,
): Promise<Operation[]> {
  const history: Operation[] = [];
  function note(Key: number, Called: number, Value: number, From?: number): void {
    const Swapped = From !== undefined;
    history.push({
      Key,
      Kind: Swapped ? 'swap' : 'read',
      Called,
      Returned: now(),
      Value,
      From: From ?? 0,
      Swapped,
    });
  }
  async function work(url: string): Promise<void> {
    const db = patientClient([url, ...urls], { followLeader: false });
    for (; !isOver(); await sleep(5)) {
      let called = now();
      const sum = Number((await db.counter('n').add(1)).value);
      note(COUNTER, called, sum, sum - 1);
      note(COUNTER, now(), Number(await db.counter('n').get()));
      called = now();
      const lock = await db
        .lock('l', { ttlMs: 3_600_000, waitMs: 0 })
        .catch((error: QuorliteError) => {
          if (error.code !== 'LOCK_HELD') throw error;
        });
      if (lock) note(LOCK, called, lock.token, 0);
      note(LOCK, now(), (await db.locks())[0]?.token ?? 0);
      if (lock) note(LOCK, now(), await lock.release().then(() => 0), lock.token);
    }
    await db.close();
  }
  await Promise.all(urls.map(work));
  return history;
}
