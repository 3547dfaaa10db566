/** Tests libSQL clients during failover and transaction idle timeouts. */
import { expect, onTestFinished, test } from 'vitest';
import { FEATURE_LEVELS } from '../../../../src/wire/feature-level.ts';
import { eventually, ProcessCluster } from '../../../support/process-cluster.ts';
import { clientOf, rowsOf, SCHEMES } from './kit.ts';

async function started(size: number, args: string[] = []): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(size, args);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  await clientOf(cluster.urls[0]!).execute('CREATE TABLE t (a)');
  for (const node of cluster.nodes)
    await eventually(async () => (await node.status())?.features?.level === FEATURE_LEVELS[1]);
  return cluster;
}

/** Opens a transaction with one write. Returns null if an election or the idle timeout has closed it first. */
async function begin(db: ReturnType<typeof clientOf>, sql: string) {
  const tx = await db.transaction('write');
  try {
    await tx.execute(sql);
    return tx;
  } catch (error) {
    expect(error).toMatchObject({ code: 'TRANSACTION_CLOSED' });
    return null;
  }
}

/** Returns null if the leader has changed meanwhile. */
async function beginAtFollower(cluster: ProcessCluster) {
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader)!;
  const clients = SCHEMES.map((scheme) => clientOf(follower.url, scheme));
  const tx = await begin(clients[0]!, "INSERT INTO t VALUES ('lost')");
  if (tx && (await follower.status())?.leader === leader.id) return { leader, clients, tx };
  tx?.close();
  return null;
}

test('when the leader dies, writes take effect once and an open transaction is rolled back', {
  timeout: 90_000,
}, async () => {
  const cluster = await started(3, ['--limits', 'requestTimeoutMs=60000']);
  const { leader, clients, tx } = await eventually(() => beginAtFollower(cluster));
  const insert = "INSERT INTO t VALUES ('kept')";
  const waiting = Promise.all(
    clients.flatMap((db) => [db.execute(insert), db.batch([insert, insert])]),
  );
  await leader.stop('SIGKILL');
  await waiting;
  for (let i = 0; i < 2; i++)
    await expect(tx.execute("INSERT INTO t VALUES ('lost')")).rejects.toMatchObject({
      code: 'TRANSACTION_CLOSED',
    });
  await expect(tx.commit()).rejects.toMatchObject({ code: 'TRANSACTION_CLOSED' });
  expect(await rowsOf(clients[1]!, 'SELECT a, count(*) FROM t GROUP BY a')).toEqual([['kept', 6]]);
});

test('statements sent to an idle-expired transaction do not run, and open streams do not block shutdown', async () => {
  const cluster = await started(1, ['--limits', 'transactionIdleMs=1000']);
  for (const scheme of SCHEMES) {
    const db = clientOf(cluster.urls[0]!, scheme);
    const tx = await eventually(() => begin(db, 'INSERT INTO t VALUES (1)'));
    // It waits for the lock.
    await db.execute('DELETE FROM t WHERE a = 0');
    for (let i = 0; i < 2; i++)
      await expect(tx.execute('INSERT INTO t VALUES (2)')).rejects.toMatchObject({
        code: 'TRANSACTION_CLOSED',
      });
    expect(await rowsOf(db, 'SELECT * FROM t')).toEqual([]);
  }
  expect(await cluster.nodes[0]!.stop()).toBe(0);
});
