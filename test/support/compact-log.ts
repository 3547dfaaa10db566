/** Compacts the log, so that an absent node can only catch up from a snapshot. */
import type { Client } from '../../src/client/contract.ts';
import { eventually } from './process-cluster.ts';

/**
 * Reads a gauge or counter from the node that serves `client`. `name` omits the prefix `quorlite_`.
 */
export async function metricOf(client: Client, name: string): Promise<number> {
  const metrics = await client.metrics();
  return metrics.find((metric) => metric.name === `quorlite_${name}`)!.value;
}

/**
 * Resolves when the nodes have compacted all their current log entries. Takes one client per node.
 */
export async function forgetLog(clients: readonly Client[]): Promise<void> {
  const [first] = clients;
  await first!.execute('CREATE TABLE IF NOT EXISTS forgotten (times INTEGER)');
  const { index } = await first!.execute('INSERT INTO forgotten VALUES (0)');
  // The log is retained back to the second-newest snapshot, and for followers that the leader still
  // considers connected.
  await eventually(async () => {
    await first!.execute('UPDATE forgotten SET times = times + 1');
    for (const client of clients) await client.snapshot();
    const kept = await Promise.all(clients.map((client) => metricOf(client, 'raft_first_index')));
    return kept.every((from) => from > index);
  });
}
