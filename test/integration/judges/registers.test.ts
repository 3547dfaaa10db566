/**
 * Checks with Porcupine the histories that clients record while real processes are killed and
 * paused. `PORCUPINE=30 npx vitest run test/integration/judges` records for 30 seconds; it needs Go. Nodes run
 * on Node.js, Deno and Bun, where installed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { quorliteOn, SERVER_RUNTIMES } from '../../support/runtimes.ts';
import { recordModules } from './modules.ts';
import { judge } from './porcupine.ts';
import { type Operation, recordHistory, SCHEMA } from './registers.ts';

const SECONDS = Number(process.env['PORCUPINE'] ?? 0);
const WHY = SECONDS === 0 ? ' (needs PORCUPINE=seconds, and Go)' : '';

test.skipIf(SECONDS === 0)(`Porcupine detects a read that is stale by one write${WHY}`, () => {
  const call = { Key: 0, From: 0, Swapped: false };
  const write: Operation = { ...call, Kind: 'write', Value: 1, Called: 0, Returned: 1 };
  const read: Operation = { ...call, Kind: 'read', Value: 0, Called: 2, Returned: 3 };
  expect(judge([write, read])).toEqual(['0 2 Illegal']);
  expect(judge([write, { ...read, Called: 0 }])).toEqual(['0 2 Ok']);
});

test.skipIf(SECONDS === 0).each([0, 2000])(
  `rows, counters and locks are linearizable while nodes crash and pause, with readLeaseMs %i${WHY}`,
  {
    timeout: 1000 * (SECONDS + 600),
  },
  async (readLeaseMs) => {
    const runtimes = SERVER_RUNTIMES.filter(({ missing }) => missing === '');
    const cluster = await ProcessCluster.create(5, [], runtimes.map(quorliteOn));
    try {
      await cluster.start();
      const client = patientClient(cluster.nodes.map(({ url }) => url));
      await client.batch(SCHEMA);
      await client.settings.set({ readLeaseMs });
      await client.close();
      const until = performance.now() + 1000 * SECONDS;
      const isOver = (): boolean => performance.now() >= until;
      const [history, ofModules] = await Promise.all([
        recordHistory(cluster.nodes, isOver),
        recordModules(cluster.urls, isOver),
        breakNodes(cluster, isOver),
      ]);
      expect((await leasedReads(cluster)) > 0).toBe(readLeaseMs > 0);
      const verdicts = judge([...history, ...ofModules]);
      process.stderr.write(`key, operations, verdict\n${verdicts.join('\n')}\n`);
      expect(verdicts.filter((verdict) => verdict.endsWith(' Ok'))).toHaveLength(6);
    } finally {
      await cluster.dispose();
    }
  },
);

/** The reads that leases have admitted in the processes that are running. */
async function leasedReads({ urls }: ProcessCluster): Promise<number> {
  const texts = await Promise.all(
    urls.map((url) => fetch(`${url}/metrics`).then((response) => response.text(), String)),
  );
  const counts = texts.map((text) => /^quorlite_read_lease_reads_total\S* (\d+)/m.exec(text)?.[1]);
  return counts.reduce((sum, count) => sum + Number(count ?? 0), 0);
}

/** Repeatedly kills a node, or pauses one for longer than an election takes. */
async function breakNodes(cluster: ProcessCluster, isOver: () => boolean): Promise<void> {
  while (!isOver()) {
    await sleep(300 + 1500 * Math.random());
    const node = cluster.nodes[Math.floor(Math.random() * cluster.nodes.length)]!;
    if (Math.random() < 0.4) {
      await node.stop('SIGKILL');
      await sleep(1000 * Math.random());
      node.launch();
    } else {
      node.signal('SIGSTOP');
      await sleep(500 + 4000 * Math.random());
      node.signal('SIGCONT');
    }
  }
}
