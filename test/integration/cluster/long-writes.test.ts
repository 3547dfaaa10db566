/** Every node of a cluster of processes stays responsive during a long write. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';

let cluster: ProcessCluster;
let clients: Client[];

beforeAll(async () => {
  cluster = await ProcessCluster.create(3);
  await cluster.start();
  clients = cluster.urls.map((url) => patientClient([url]));
  await clients[0]!.execute('CREATE TABLE t (n INTEGER)');
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await cluster.dispose();
});

async function count(client: Client, consistency: 'stale' | 'linearizable'): Promise<unknown> {
  const { rows } = await client.queryRaw('SELECT count(*) FROM t', [], { consistency });
  return rows[0]![0];
}

test.each<[string, number, (client: Client) => Promise<unknown>]>([
  [
    'a statement that nothing can cut',
    1,
    (client) =>
      client.execute(
        `WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ${ciOrCampaign(1_500_000, 3_000_000)})
          INSERT INTO t (n) SELECT count(*) FROM c`,
        [],
        { slow: true },
      ),
  ],
  [
    'a text of 20,000 statements',
    20_000,
    (client) => client.batch('INSERT INTO t VALUES (1); '.repeat(20_000)),
  ],
])(
  '%s: all nodes serve the previous state meanwhile',
  { timeout: 120_000 },
  async (_, rows, write) => {
    const before = (await count(clients[0]!, 'linearizable')) as number;
    let running = true;
    const writing = write(clients[0]!).finally(() => {
      running = false;
    });
    writing.catch(() => {});
    const meanwhile = clients.map(() => 0);
    async function read(which: number): Promise<void> {
      while (running) {
        if ((await count(clients[which]!, 'stale')) === before && running) meanwhile[which]!++;
        await sleep(ciOrCampaign(5, 0));
      }
    }
    await Promise.all(clients.map((_client, which) => read(which)));
    await writing;
    // A blocked node would serve only one read before the write finishes.
    expect(Math.min(...meanwhile)).toBeGreaterThan(5);
    for (const client of clients) expect(await count(client, 'linearizable')).toBe(before + rows);
  },
);
