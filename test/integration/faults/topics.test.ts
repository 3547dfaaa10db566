/**
 * Topics on three real processes. No event is lost or duplicated when the nodes of listeners and
 * publishers are killed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { ciOrCampaign, LOAD_PAUSE_MS } from '../../support/campaign.ts';
import { type NodeProcess, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

/** The leader first, and then other nodes. */
const KILLS = ciOrCampaign(2, 3);
const PUBLISHERS = 4;

let cluster: ProcessCluster | null = null;
const clients: Client[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close().catch(() => {});
  await cluster?.dispose();
  cluster = null;
});

function opened(urls: readonly string[]): Client {
  const client = patientClient(urls);
  clients.push(client);
  return client;
}

/** Collects events until the `end` event. */
async function hear(client: Client): Promise<number[]> {
  const heard: number[] = [];
  for await (const { value } of client.listen<number | 'end'>('numbers', { after: 0 })) {
    if (value === 'end') break;
    heard.push(value);
  }
  return heard;
}

/**
 * Collects events over HTTP from any available node, like an `EventSource` behind a load balancer.
 */
async function hearOverHttp(urls: readonly string[]): Promise<number[]> {
  const heard: number[] = [];
  let last = '0';
  for (let turn = 0; ; turn++) {
    try {
      const path = `${urls[turn % urls.length]}/v1/topics/numbers/events`;
      const response = await fetch(path, { headers: { 'last-event-id': last } });
      if (!response.ok) throw new Error(await response.text());
      let text = '';
      for await (const chunk of response.body!) {
        const events = (text + Buffer.from(chunk).toString()).split('\n\n');
        text = events.pop()!;
        for (const event of events) {
          last = /^id: (.*)$/m.exec(event)![1]!;
          const data = /^data: (.*)$/m.exec(event)?.[1];
          if (data === '"end"') return heard;
          if (data !== undefined) heard.push(Number(data));
        }
      }
    } catch {
      await sleep(100);
    }
  }
}

test('no event is lost or duplicated while the nodes of listeners and publishers are killed', {
  timeout: 120_000,
}, async () => {
  cluster = await ProcessCluster.create(3);
  await cluster.start();
  const { urls, nodes } = cluster;
  const publisher = opened(urls);
  const listening = [
    ...urls.map((url) => hear(opened([url, ...urls]))),
    ...urls.map((_, i) => hearOverHttp([...urls.slice(i), ...urls.slice(0, i)])),
  ];
  let stopped = false;
  const sent: number[] = [];
  const publish = async (first: number): Promise<void> => {
    for (let n = first; !stopped; n += PUBLISHERS) {
      // Every second call publishes two events in one transaction.
      if (n % 2 === 0) await publisher.notify('numbers', n);
      else await publisher.txn([n, n + 0.5].map((notify) => ({ topic: 'numbers', notify })));
      sent.push(...(n % 2 === 0 ? [n] : [n, n + 0.5]));
      await sleep(LOAD_PAUSE_MS);
    }
  };
  const publishing = Array.from({ length: PUBLISHERS }, (_, i) => publish(i));
  const kill = async (node: NodeProcess): Promise<void> => {
    await node.stop('SIGKILL');
    await sleep(1000);
    await node.start();
  };
  for (let i = 0; i < KILLS; i++) {
    await sleep(700);
    await kill(i === 0 ? await cluster.leader() : nodes[i]!);
  }
  stopped = true;
  await Promise.all(publishing);
  await publisher.notify('numbers', 'end');
  const [first, ...others] = await Promise.all(listening);
  expect(first!.toSorted((a, b) => a - b)).toEqual(sent.toSorted((a, b) => a - b));
  expect(sent.length).toBeGreaterThan(50);
  for (const heard of others) expect(heard).toEqual(first);
});
