/**
 * Locks on real processes, with holders and nodes that are killed, paused, partitioned or hung. A
 * waiter must get the lock, and writes under a lock must be equivalent to those of a single writer.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
} from 'vitest';
import { WebSocket } from 'ws';
import type { Client } from '../../../src/client/contract.ts';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { startApp } from '../../support/app-process.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { engineUnderTest } from '../../support/engine.ts';
import {
  MAIN,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { History } from './counter-history.ts';

const CLIENTS = 4;
const KILLS = ciOrCampaign(1, 2);

const clients: Client[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close().catch(() => {});
});

function opened(urls: readonly string[]): Client {
  const client = patientClient(urls);
  clients.push(client);
  return client;
}

test('a node that shuts down releases the locks of its embedded client, and waiters move to another node', {
  timeout: 90_000,
}, async () => {
  const cluster = await ProcessCluster.create(3);
  onTestFinished(() => cluster.dispose());
  const { nodes } = cluster;
  const [one, two, three] = nodes as [NodeProcess, NodeProcess, NodeProcess];
  const engine = engineUnderTest().id.name as NodeConfig['engine'];
  const { dataDir } = three;
  const [node] = await Promise.all([
    startNode({
      id: 3,
      nodes: Object.fromEntries(nodes.map(({ id, url }) => [id, url])),
      dataDir,
      engine,
      log: 'silent',
    }),
    one.start(),
    two.start(),
  ]);
  await node.client.lock('job', { ttlMs: 3_600_000, owner: 'embedded' });
  const client = opened([two.url, one.url]);
  const waiting = client.lock('job', { waitMs: 60_000 });
  const places = async () => (await opened([one.url]).locks())[0]?.waiting;
  await expect.poll(places, { timeout: 30_000 }).toBe(1);
  await two.stop();
  await two.start();
  await node.shutdown();
  expect((await waiting).signal.aborted).toBe(false);
});

test('clock jumps of an hour in either direction neither shorten nor extend a lease', {
  timeout: 90_000,
}, async () => {
  const cluster = await ProcessCluster.create(3);
  onTestFinished(() => cluster.dispose());
  const clock = `const { now } = Date; let hours = 0; Date.now = () => now() + hours * 3600000;
    process.on('SIGUSR2', () => process.stdout.write('jumped ' + (hours = hours ? -1 : 1) + '\\n'));`;
  const command = [
    process.execPath,
    '--import',
    `data:text/javascript,${encodeURIComponent(clock)}`,
    MAIN,
  ];
  await cluster.start({ command });
  const client = opened(cluster.urls);
  await client.execute('CREATE TABLE t (at)');
  await client.settings.set({ topicMs: 600_000 });
  await client.notify('kept', 1);
  const lock = await client.lock('long', { ttlMs: 600_000 });
  async function hoursAhead() {
    await client.txn([{ sql: 'INSERT INTO t VALUES (unixepoch())' }], { lock });
    const at = await client.queryValue('SELECT at FROM t ORDER BY rowid DESC LIMIT 1');
    return Math.round((Number(at) - Date.now() / 1000) / 3600);
  }
  for (const hours of [1, -1]) {
    await client.lock('short', { ttlMs: 500, maxHoldMs: 1, waitMs: 60_000 });
    for (const node of cluster.nodes) node.signal('SIGUSR2');
    await Promise.all(cluster.nodes.map((node) => node.says(new RegExp(`jumped ${hours}`))));
    // The leader learns of the other clocks from their next heartbeat.
    await expect.poll(hoursAhead).toBe(hours);
  }
  await client.lock('short', { waitMs: 60_000 });
  expect(await client.topics()).toMatchObject([{ events: 1 }]);
});

/** Alternately increments and reads a counter. */
async function count(client: Client, history: History, isOver: () => boolean): Promise<void> {
  const counter = client.counter('n');
  for (let adds = true; !isOver(); adds = !adds) {
    const call = history.begin(adds ? 'add' : 'read', performance.now());
    const value = Number(adds ? (await counter.add(1)).value : await counter.get());
    Object.assign(call, { value, outcome: 'ok', to: performance.now() });
    await sleep(ciOrCampaign(25, 5));
  }
}

/** Increments a row with a separate read and write, which would race without the lock. */
async function addUnderLock(client: Client, hangs: boolean): Promise<number> {
  const how = hangs ? { ttlMs: 300, maxHoldMs: 1 } : { ttlMs: 2000 };
  await using lock = await client.lock('n', { ...how, waitMs: 60_000 });
  const { n } = await client.queryOne<{ n: number }>('SELECT n FROM counter');
  if (hangs) await sleep(600);
  await client.txn([{ sql: 'UPDATE counter SET n = ?', params: [n + 1] }], { lock });
  return n + 1;
}

describe('one cluster', () => {
  let cluster: ProcessCluster;

  beforeAll(async () => {
    cluster = await ProcessCluster.create(3);
  });
  // Restarts the nodes that the previous test has killed.
  beforeEach(async () => {
    cluster.printOutputOnFailure();
    await cluster.start();
  });
  afterAll(() => cluster?.dispose());

  test('the lock of a killed holder passes to a waiter, even if the leader is killed too', {
    timeout: 90_000,
  }, async () => {
    const { urls } = cluster;
    const client = opened(urls);
    const holder = spawn(process.execPath, [MAIN, 'sql', urls[0]!], { stdio: 'pipe' });
    holder.stdin.write('.lock job ttlMs=3000 owner=victim\n');
    const held = async () => (await client.locks())[0];
    await expect.poll(held, { timeout: 30_000 }).toMatchObject({ owner: 'victim', waiting: 0 });
    const { token } = (await held())!;
    const waiting = client.lock('job', { waitMs: 60_000 });
    const leader = await cluster.leader();
    holder.kill('SIGKILL');
    await Promise.all([once(holder, 'close'), leader.stop('SIGKILL')]);
    const lock = await waiting;
    expect(lock.token).toBeGreaterThan(token);
    expect(lock.signal.aborted).toBe(false);
  });

  test('paused or partitioned holders lose the lock, are notified, and cannot write', {
    timeout: 90_000,
  }, async () => {
    const { urls } = cluster;
    const client = opened(urls);
    await client.execute('CREATE TABLE t (n)');
    const insert = [{ sql: 'INSERT INTO t VALUES (1)' }];
    const frozen = startApp(
      urls,
      `const lock = await db.lock('frozen', { ttlMs: 1500 });
    say('holds');
    await new Promise((resolve) => lock.signal.addEventListener('abort', resolve));
    say(await db.txn(${JSON.stringify(insert)}, { lock }).catch(({ code }) => code));`,
    );
    let isCut = false;
    class Cable extends WebSocket {
      override send(bytes: Uint8Array): void {
        if (!isCut) super.send(bytes);
      }
    }
    const remote = patientClient(urls, { webSocket: Cable });
    clients.push(remote);
    const lock = await remote.lock('cut off', { ttlMs: 1500 });
    await frozen.says('holds');
    frozen.signal('SIGSTOP');
    isCut = true;
    await Promise.all(['frozen', 'cut off'].map((key) => client.lock(key, { waitMs: 60_000 })));
    await expect.poll(() => lock.signal.aborted, { timeout: 30_000 }).toBe(true);
    frozen.signal('SIGCONT');
    isCut = false;
    await frozen.says('LOCK_LOST');
    await expect(remote.txn(insert, { lock })).rejects.toMatchObject({ code: 'LOCK_LOST' });
    expect(await client.query('SELECT * FROM t')).toEqual([]);
  });

  test('counters and writes under a lock are linearizable despite hangs and crashes', {
    timeout: 120_000,
  }, async () => {
    const { urls } = cluster;
    const setup = opened(urls);
    await setup.batch('CREATE TABLE counter (n INTEGER); INSERT INTO counter VALUES (0)');
    const history = new History();
    let stopped = false;
    let lost = 0;
    const work = async (client: Client): Promise<void> => {
      for (let i = 1; !stopped; i++) {
        const call = history.begin('add', performance.now());
        try {
          call.value = await addUnderLock(client, i % 5 === 0);
          call.outcome = 'ok';
        } catch (error) {
          expect(error).toBeInstanceOf(QuorliteError);
          const { code, outcome } = error as QuorliteError;
          if (code === 'LOCK_LOST') lost++;
          call.outcome = outcome === 'not-applied' ? 'not-applied' : 'unknown';
        }
        call.to = performance.now();
      }
    };
    const working = Array.from({ length: CLIENTS }, (_, i) =>
      work(opened([urls[i % 3]!, ...urls])),
    );
    const counted = new History();
    for (const url of urls) {
      clients.push(patientClient([url, ...urls], { followLeader: false }));
      working.push(count(clients.at(-1)!, counted, () => stopped));
    }
    try {
      for (let kill = 0; kill < KILLS; kill++) {
        await sleep(1500);
        const leader = await cluster.leader();
        await leader.stop('SIGKILL');
        await sleep(1000);
        await leader.start();
      }
      await expect.poll(() => lost, { timeout: 30_000 }).toBeGreaterThan(0);
    } finally {
      stopped = true;
      await Promise.all(working);
    }
    const { n } = await setup.queryOne<{ n: number }>('SELECT n FROM counter');
    history.checkCounter(n);
    counted.checkCounter(Number(await setup.counter('n').get()));
    expect(n).toBeGreaterThan(0);
  });
});
