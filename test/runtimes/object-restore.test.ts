/**
 * Tests restores of a Durable Object from R2 in workerd: point-in-time, and after losing its
 * storage.
 */
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, onTestFinished, test } from 'vitest';
import { patientClient } from '../support/process-cluster.ts';
import { insert, numbers } from '../support/restores.ts';
import { MISSING_MINIFLARE, MiniflareWorker } from './miniflare-kit.ts';

test.skipIf(MISSING_MINIFLARE !== '')(
  'an object restores a point in time, and recovers from R2',
  { timeout: 90_000 },
  async () => {
    const key = await generateX25519Identity();
    const options = { publicKey: await identityToRecipient(key) };
    const worker = await MiniflareWorker.create({
      entry: 'test/runtimes/backup-worker.ts',
      className: 'BackedUp',
      buckets: ['BACKUPS'],
      variables: () => ({ OPTIONS: JSON.stringify(options) }),
    });
    let db = patientClient(`${worker.url}/nodes/1`);
    onTestFinished(() => db.close().finally(() => worker.destroy()));
    await worker.start();
    await db.batch('CREATE TABLE t (n); CREATE TABLE large AS SELECT randomblob(1900000) AS v');
    const index = await insert(db, 1);
    await db.execute('DROP TABLE t');
    const { cluster, verifiedIndex } = await db.backups.restore({ index, key });
    expect(verifiedIndex).toBe(index);
    await insert(db, 2);
    expect(await db.backups.verify({ key })).toMatchObject({ cluster, warnings: [] });

    await db.close();
    await worker.kill();
    worker.wipe();
    await worker.start();
    db = patientClient(`${worker.url}/nodes/1`);
    await db.backups.restore({ cluster, key });
    await worker.kill();
    await worker.start();
    expect(await numbers(db)).toEqual([1, 2]);
    expect(await db.query('SELECT length(v) AS bytes FROM large')).toEqual([{ bytes: 1_900_000 }]);
  },
);
