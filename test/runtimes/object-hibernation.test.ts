/**
 * Tests hibernation: the platform evicts idle objects, and a request or a new log entry wakes them.
 */
import { describe, expect, type TestContext, test } from 'vitest';
import { startNode } from '../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../src/runtime/servers/running-node.ts';
import { eventually, freePorts, patientClient } from '../support/process-cluster.ts';
import { proves } from '../support/proves.ts';
import type { WorkerHost, WorkerOptions } from '../support/workerd-kit.ts';
import { WORKER_HOSTS, type WorkerHosting } from './worker-hosts.ts';

const SECONDS = 1000;
/**
 * The platform evicts an object ten seconds after its last activity, which is its node's shutdown.
 * Polling more often would keep it in memory.
 */
const UNASKED_MS = 14 * SECONDS;
const SECRET_RAFT = 'secret-of-the-nodes-1';
const SECRET_API = 'secret-of-the-clients';
const MINIFLARE = WORKER_HOSTS.find(({ column }) => column === 'miniflare')!;

async function started(
  { onTestFinished }: TestContext,
  options: WorkerOptions = {},
  host: WorkerHosting = MINIFLARE,
): Promise<WorkerHost> {
  const entry = 'test/runtimes/counted-worker.ts';
  const worker = await host.create({ entry, evicts: true, ...options });
  onTestFinished(() => worker.destroy());
  await worker.start();
  return worker;
}

/** A cluster of one outside, at `url`. */
async function startServer(url: string, { onTestFinished }: TestContext): Promise<RunningNode> {
  const node = await startNode({
    id: 1,
    nodes: { 1: url },
    storage: 'memory',
    secretRaft: SECRET_RAFT,
    secretApi: SECRET_API,
    log: 'silent',
  });
  onTestFinished(() => node.shutdown());
  return node;
}

async function lifeOf(worker: WorkerHost, id: number): Promise<string> {
  return await (await fetch(`${worker.url}/nodes/${id}/life`)).text();
}

/** Resolves when the object's instance id differs from `before`. */
async function putAway(worker: WorkerHost, id: number, before: string): Promise<void> {
  await eventually(async () => {
    await new Promise((resolve) => setTimeout(resolve, UNASKED_MS));
    return (await lifeOf(worker, id)) !== before;
  });
}

describe('hibernation', () => {
  for (const host of WORKER_HOSTS) {
    test.concurrent(`a standalone database hibernates while a client is connected: ${host.column} ${host.missing}`, {
      timeout: 180 * SECONDS,
      skip: host.missing !== '',
      ...proves('Hibernation when idle', host.column),
    }, async (context) => {
      const worker = await started(context, {}, host);
      const client = patientClient(worker.url);
      context.onTestFinished(() => client.close());
      await client.execute('CREATE TABLE t (v TEXT)');
      await client.execute("INSERT INTO t VALUES ('kept')");
      for (let i = 0; i < 120; i++) await client.execute('UPDATE t SET v = v');
      await client.cache('c').set('short', 1, { ttlMs: 12 * SECONDS });
      await client.cache('c').set('long', 2, { ttlMs: 3600 * SECONDS });
      const life = await lifeOf(worker, 1);
      await putAway(worker, 1, life);
      // It wrote a checkpoint before hibernating, so it need not replay these writes.
      const metrics = await (await fetch(`${worker.url}/metrics`)).text();
      expect(Number(/^quorlite_checkpoint_index (\d+)$/m.exec(metrics)?.[1])).toBeGreaterThan(120);
      // TTLs kept running during hibernation.
      expect(await client.cache('c').getMany(['short', 'long'])).toEqual([undefined, 2]);
      await client.execute("INSERT INTO t VALUES ('added')");
      expect(await client.query('SELECT v FROM t')).toEqual([{ v: 'kept' }, { v: 'added' }]);
    });
  }

  test.concurrent(`a learner wakes for new entries, and serves current data on request ${MINIFLARE.missing}`, {
    skip: MINIFLARE.missing !== '',
    timeout: 300 * SECONDS,
    ...proves('Hibernation when idle', 'miniflare'),
  }, async (context) => {
    const [port] = await freePorts(1);
    const home = `http://127.0.0.1:${port}`;
    const worker = await started(context, {
      variables: (url) => ({
        QUORLITE_NODES: `1=${home},4=${url}/nodes/4`,
        QUORLITE_ROLE: 'learner',
        QUORLITE_WAKE_MS: '3000',
        QUORLITE_SECRET_RAFT: SECRET_RAFT,
        QUORLITE_SECRET_API: SECRET_API,
      }),
    });
    const node = await startServer(home, context);
    const member = () => node.service.status().members.find(({ id }) => id === 4);
    await node.client.execute('CREATE TABLE t (v TEXT)');
    // An operator would lower the default settings of a server cluster in the same way.
    const MIB = 1024 * 1024;
    await node.client.settings.set({ softMemoryBytes: 19 * MIB, hardMemoryBytes: 40 * MIB });

    const edge = patientClient(`${worker.url}/nodes/4`, {
      token: SECRET_API,
      followLeader: false,
    });
    context.onTestFinished(() => edge.close());
    const read = (): Promise<unknown> =>
      edge.query('SELECT v FROM t ORDER BY rowid', [], { consistency: 'stale' });
    await eventually(async () => {
      await edge.ready().catch(() => {});
      return member()?.reachable;
    });
    await node.client.execute("INSERT INTO t VALUES ('awake')");
    await eventually(async () => JSON.stringify(await read()) === '[{"v":"awake"}]');
    const life = await lifeOf(worker, 4);
    await eventually(() => member()?.reachable === false);
    await putAway(worker, 4, life);
    expect(member()?.reachable).toBe(false);

    await node.client.execute("INSERT INTO t VALUES ('while it slept')");
    expect(await read()).toEqual([{ v: 'awake' }, { v: 'while it slept' }]);

    await eventually(() => member()?.reachable === false);
    const { index } = await node.client.execute("INSERT INTO t VALUES ('news')");
    await eventually(() => (member()?.matchIndex ?? 0) >= index);
  });

  test.concurrent(`an observer needs only a token, and catches up on request ${MINIFLARE.missing}`, {
    skip: MINIFLARE.missing !== '',
    timeout: 180 * SECONDS,
    ...proves(['Read replicas', 'Hibernation when idle'], 'miniflare'),
  }, async (context) => {
    const [port] = await freePorts(1);
    const home = `http://127.0.0.1:${port}`;
    const node = await startServer(home, context);
    await node.client.execute('CREATE TABLE t (v TEXT)');
    await node.client.execute("INSERT INTO t VALUES ('before')");
    const worker = await started(context, {
      className: 'QuorliteObserver',
      variables: () => ({
        QUORLITE_OBSERVE: home,
        QUORLITE_TOKEN: SECRET_API,
        QUORLITE_SECRET_API: SECRET_API,
      }),
    });
    const edge = patientClient(worker.url, { token: SECRET_API, followLeader: false });
    context.onTestFinished(() => edge.close());
    const read = async (): Promise<unknown[]> => {
      const rows = await edge.query<{ v: string }>('SELECT v FROM t ORDER BY rowid', [], {
        consistency: 'stale',
      });
      return rows.map(({ v }) => v);
    };
    expect(await read()).toEqual(['before']);
    await edge.execute("INSERT INTO t VALUES ('through it')");
    expect(await read()).toEqual(['before', 'through it']);
    expect(await node.client.queryOne('SELECT count(*) AS n FROM t')).toEqual({ n: 2 });
    const life = await lifeOf(worker, 1);
    await putAway(worker, 1, life);
    await node.client.execute("INSERT INTO t VALUES ('while it slept')");
    expect(await read()).toEqual(['before', 'through it', 'while it slept']);
    await worker.kill();
    await worker.start();
    expect(await read()).toEqual(['before', 'through it', 'while it slept']);
  });
});
