/** The client suite on a named database. It must leave nothing in `main`. */

import { expect } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { type ClientUnderTest, testClient } from '../../support/conformance/client.ts';
import { testClosedClient } from '../../support/conformance/client-failures.ts';
import { connectByUrl, followerOf, serveDatabase } from '../../support/database-clients.ts';
import { keepDriving, ServedCluster } from '../../support/virtual-clients.ts';

const token = 'a token of clients';

async function contentsOf(db: Client): Promise<object> {
  return {
    schema: await db.query('SELECT * FROM sqlite_schema'),
    counters: await db.counters(),
    locks: await db.locks(),
    topics: await db.topics(),
    groups: await db.groups(),
    webhooks: await db.webhooks.list(),
  };
}

async function under(
  size: number,
  open: (cluster: ServedCluster) => readonly [Client, Client],
): Promise<ClientUnderTest> {
  const cluster = new ServedCluster(`client suite in a database, ${size}`, { size, token });
  cluster.elect();
  serveDatabase(cluster, 'acme');
  const stop = keepDriving(cluster.world);
  const main = cluster.embedded(1);
  await main.databases.create('acme');
  const before = await contentsOf(main);
  const hash = (): string => cluster.opened(1).service.databaseHash().hash;
  const hashBefore = hash();
  const [client, secondClient] = open(cluster);
  return {
    client,
    secondClient,
    async close() {
      await client.close();
      await secondClient.close();
      const after = await contentsOf(main).finally(stop);
      expect(after).toEqual(before);
      // The volatile caches' epoch belongs to the cluster, and so does the setting that starts an empty change feed.
      expect(hash().replace(/\+volatile:\w+|\+changes:0\b/g, '')).toBe(hashBefore);
    },
  };
}

function embedded(): Promise<ClientUnderTest> {
  return under(1, (cluster) => [
    cluster.embedded(1).database('acme'),
    cluster.embedded(1).database('acme'),
  ]);
}

function byHandle(): Promise<ClientUnderTest> {
  return under(3, (cluster) => [
    cluster.connect([1, 2, 3], { token }).database('acme'),
    connectByUrl(cluster, followerOf(cluster), 'acme', { token }),
  ]);
}

function byUrlOfFollower(): Promise<ClientUnderTest> {
  const options = { token, followLeader: false };
  return under(3, (cluster) => [
    connectByUrl(cluster, followerOf(cluster), 'acme', options),
    cluster.connect([followerOf(cluster)], options).database('acme'),
  ]);
}

testClient('named database, embedded', embedded);
testClient('named database, remote handle', byHandle);
// The second client of `byHandle` also uses the URL of a follower.
if (ciOrCampaign(false, true)) testClient('named database, URL of a follower', byUrlOfFollower);
testClosedClient(embedded);
testClosedClient(byHandle);
