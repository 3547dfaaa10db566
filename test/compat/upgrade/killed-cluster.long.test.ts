/** A cluster of any release that was killed under load recovers with a majority of its nodes. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { patientClient } from '../../support/process-cluster.ts';
import { NEWEST_RELEASE, RELEASED_LEVELS, RELEASES } from '../../support/released.ts';
import { unpackForTest } from '../../support/stored-archives.ts';
import type { KilledCluster } from './record/cluster.ts';
import { clusterOn, SECRET_API, upgradedClient } from './stored-data.ts';

const ROWS = 'SELECT * FROM written ORDER BY rowid';
const REFUSED = "SELECT name FROM sqlite_schema WHERE name = 'refused'";

function clientOf(urls: readonly string[]): Client {
  const client = patientClient(urls, { token: SECRET_API, followLeader: false });
  onTestFinished(() => client.close());
  return client;
}

async function expectAcknowledged(db: Client, acknowledged: readonly number[]): Promise<void> {
  for (const [writer, count] of acknowledged.entries()) {
    const numbers = await db.queryColumn('SELECT n FROM written WHERE writer = ? ORDER BY rowid', [
      writer,
    ]);
    expect([count, count + 1]).toContain(numbers.length);
    expect(numbers).toEqual(numbers.map((_, at) => at + 1));
  }
}

test.each(RELEASES)(
  'the followers of %s replay their logs and serve, and the former leader catches up',
  { timeout: 180_000 },
  async (release) => {
    const [folder, { acknowledged, leader }] = unpackForTest<KilledCluster>(`${release}-cluster`);
    const cluster = await clusterOn(['1', '2', '3'].map((id) => join(folder, id)));
    const absent = cluster.nodes[leader - 1]!;
    const majority = cluster.nodes.filter((node) => node !== absent);
    await Promise.all(majority.map((node) => node.start()));
    const db = clientOf(majority.map(({ url }) => url));
    await expectAcknowledged(db, acknowledged);
    expect(await db.query(REFUSED)).toEqual([]);
    await db.execute("INSERT INTO written VALUES ('upgraded', 1, random())");
    // The absent member keeps the level from rising further.
    expect((await db.cluster.status()).features?.level).toBe(RELEASED_LEVELS[NEWEST_RELEASE]);
    const rows = await db.query(ROWS);

    await absent.start();
    await upgradedClient(cluster.urls);
    const { index } = await db.execute('CREATE TABLE last (a)');
    const local = { consistency: 'session', minIndex: index } as const;
    for (const { url } of cluster.nodes) {
      const node = clientOf([url]);
      expect(await node.query(ROWS, [], local)).toEqual(rows);
      expect(await node.query(REFUSED, [], local)).toEqual([]);
    }
  },
);
