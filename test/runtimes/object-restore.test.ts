/**
 * Tests restores of a Durable Object from R2 in workerd: point-in-time, and after losing its
 * storage.
 */
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, onTestFinished, test } from 'vitest';
import type { RestoreResult } from '../../src/node/restore-contract.ts';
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
    await expect(db.execute('CREATE TABLE t (n)')).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      hint: expect.stringContaining(cluster),
    });
    expect(await db.backups.list()).toMatchObject([{ cluster }]);
    await db.backups.restore({ cluster, key });
    expect(await numbers(db)).toEqual([1, 2]);
    await worker.kill();
    await worker.start();
    expect(await numbers(db)).toEqual([1, 2]);
    expect(await db.query('SELECT length(v) AS bytes FROM large')).toEqual([{ bytes: 1_900_000 }]);
  },
);

test.skipIf(MISSING_MINIFLARE !== '')(
  'a database is migrated after each restore, and only a deleted one starts empty',
  { timeout: 90_000 },
  async () => {
    const migrations = [{ id: 1, name: 't', sql: 'CREATE TABLE t (n)' }];
    const worker = await MiniflareWorker.create({
      entry: 'test/runtimes/backup-worker.ts',
      className: 'BackedUp',
      buckets: ['BACKUPS'],
      variables: () => ({
        OPTIONS: '{}',
        SLEEP_MS: '3600000',
        MIGRATIONS: JSON.stringify(migrations),
      }),
    });
    onTestFinished(() => worker.destroy());
    async function ask(method: string, body: string | null = null): Promise<unknown> {
      return (await fetch(`${worker.url}/named`, { method, body })).json();
    }
    async function loseStorage(): Promise<void> {
      await worker.kill();
      worker.wipe();
      await worker.start();
      expect(await ask('POST', 'SELECT 1')).toBe('CONFIG_INVALID');
    }
    await worker.start();
    await ask('POST', 'INSERT INTO t VALUES (1)');
    migrations.push({ id: 2, name: 'm', sql: 'ALTER TABLE t ADD m DEFAULT 2' });
    await loseStorage();
    const { cluster, index, undo } = (await ask('PUT', '{}')) as RestoreResult;
    expect(undo).toBeNull();
    expect(await ask('POST', 'SELECT * FROM t')).toEqual([{ n: 1, m: 2 }]);
    // The object stays awake during this one.
    expect(await ask('PUT', JSON.stringify({ cluster, index }))).toMatchObject({ index });
    expect(await ask('POST', 'SELECT * FROM t')).toEqual([{ n: 1, m: 2 }]);

    for (const deleteAfterLoss of [true, false]) {
      expect(await ask('DELETE')).toBeNull();
      expect(await ask('POST', 'SELECT * FROM t')).toEqual([]);
      if (deleteAfterLoss) await loseStorage();
    }
  },
);
