/** The leader gives turns to the conflicting transactions of a client of release 0.4, which knows nothing of them. */
import { expect, test } from 'vitest';
import type { InteractiveTransaction } from '../../../src/client/interactive/contract.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { releasedClient, releasedPackage } from '../../support/released.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import { clientRuntime } from '../../support/virtual-clients.ts';
import { urlOf } from '../../support/virtual-cluster.ts';

const RELEASE_0_4 = 'd56d9884';
const CONCURRENT = { mode: 'concurrent' } as const;
const [CLIENTS, ROUNDS] = [8, 10];

test('callbacks and retry loops on a hot row rarely run again', { timeout: 600_000 }, async () => {
  await releasedPackage(RELEASE_0_4);
  const { cluster } = runningCluster('released contention');
  const runtime = clientRuntime(cluster.world.createProcess('old'));
  const db = await releasedClient(RELEASE_0_4, [1, 2, 3].map(urlOf), { runtime });
  await db.batch('CREATE TABLE t (n); INSERT INTO t VALUES (0)');
  let attempts = 0;

  async function increment(tx: InteractiveTransaction, name: string): Promise<void> {
    attempts++;
    const n = await tx.queryValue<number>(`SELECT n AS ${name} FROM t`);
    await tx.execute('UPDATE t SET n = ?', [n + 1]);
  }

  async function loop(): Promise<unknown> {
    const tx = await db.begin(CONCURRENT);
    await increment(tx, 'loop');
    return tx
      .commit()
      .catch((error: QuorliteError) =>
        error.code === 'CONFLICT' ? loop() : Promise.reject(error),
      );
  }

  for (const form of [loop, () => db.transaction((tx) => increment(tx, 'callback'), CONCURRENT)]) {
    attempts = 0;
    const clients = Array.from({ length: CLIENTS }, async () => {
      for (let round = 0; round < ROUNDS; round++) await form();
    });
    await Promise.all(clients);
    expect(attempts / (CLIENTS * ROUNDS)).toBeLessThan(1.25);
  }
  expect(await db.queryValue('SELECT n FROM t')).toBe(2 * CLIENTS * ROUNDS);
  await db.close();
});
