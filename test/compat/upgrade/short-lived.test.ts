/** During a deployment, a Worker of this release calls an object that still runs release 0.5. */
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SECRET } from '../../support/access.ts';
import type { Order } from '../../support/calling-worker.ts';
import { patientClient } from '../../support/process-cluster.ts';
import { releasedBuild } from '../../support/released.ts';
import { ROOT } from '../../support/source.ts';
import { bundleWorker, MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';

const BEFORE_SINGLE_CALLS = '4ece1772';
const CALLER = join(ROOT, 'test/support/calling-worker.ts');

test.skipIf(MISSING_WORKERD !== '')(
  `calls use a connection, and wait for their migration ${MISSING_WORKERD}`,
  async () => {
    const released = releasedBuild(BEFORE_SINGLE_CALLS);
    const worker = await WorkerdProcess.create({
      entry: CALLER,
      variables: () => ({ QUORLITE_SECRET_API: SECRET }),
    });
    onTestFinished(() => worker.destroy());
    const entry = join(worker.folder, 'mixed.js');
    writeFileSync(
      entry,
      `export { QuorliteNode } from ${JSON.stringify(join(released, 'src/exports/worker.ts'))};
     export { default } from ${JSON.stringify(CALLER)};`,
    );
    await bundleWorker(worker.folder, { entry, strict: false });
    copyFileSync(
      join(released, 'wasm/sqlite/trampolines.wasm'),
      join(worker.folder, 'trampolines.wasm'),
    );
    await worker.start();
    const admin = patientClient(worker.url, { token: SECRET });
    onTestFinished(() => admin.close());
    const sql = 'INSERT INTO t VALUES (1) RETURNING rowid';
    const insert = (order: Partial<Order>): Promise<unknown> =>
      worker.post('/call', { sql, token: SECRET, ...order });

    await admin.migrate([{ id: 1, name: 'first', sql: 'CREATE TABLE t (a)' }]);
    const { token } = await admin.tokens.create('narrow', { rights: ['write'], tables: ['t'] });
    expect(await insert({ migration: 'first' })).toMatchObject({ rows: [[1]] });
    expect(await insert({ lose: 1 })).toMatchObject({ outcome: 'unknown', requests: 2 });
    const waiting = insert({ migration: 2, timeoutMs: 50_000 });
    const early = [{ migration: 2 }, { migration: 1, token }].map((order) =>
      insert({ ...order, timeoutMs: 3000 }),
    );
    for (const result of await Promise.all(early))
      expect(result).toMatchObject({ code: 'NOT_READY', outcome: 'not-applied' });
    await admin.migrate([{ id: 2, name: 'second', sql: 'INSERT INTO t VALUES (2)' }]);
    expect(await waiting).toMatchObject({ rows: [[3]] });

    await worker.kill();
    await bundleWorker(worker.folder, { entry: CALLER });
    await worker.start();
    await expect.poll(async () => (await admin.status()).features?.level).toBeGreaterThan(5);
    expect(await insert({ migration: 2, token })).toMatchObject({ rows: [[4]], requests: 1 });
  },
  300_000,
);
