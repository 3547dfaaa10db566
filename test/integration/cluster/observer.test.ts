/** Observers in Node.js: the client suite through an observer, and the observer's own API. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { type ClientUnderTest, testClient } from '../../support/conformance/client.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { type GuardedCluster, startGuardedCluster, TOKEN } from '../../support/guarded-cluster.ts';
import { eventually, freePorts } from '../../support/process-cluster.ts';
import { proves } from '../../support/proves.ts';
import { withShortTimeout } from '../../support/short-timeout.ts';

function observe(
  cluster: GuardedCluster,
  name: string,
  config: NodeConfig = {},
): Promise<RunningNode> {
  return startNode({
    observe: cluster.urls,
    token: TOKEN,
    dataDir: join(cluster.directory, name),
    engine: engineUnderTest(),
    log: 'silent',
    ...config,
  });
}

async function underTest(): Promise<ClientUnderTest> {
  // The suite simulates no power loss, so its many small writes can skip fsync.
  const cluster = await startGuardedCluster({ sync: 'os' });
  const observer = await observe(cluster, 'observer', { listen: '127.0.0.1:0', secretApi: TOKEN });
  const client = observer.client;
  // The second client connects to the observer as it would to a member.
  const secondClient = connect(observer.url, { token: TOKEN, followLeader: false });
  return {
    client,
    secondClient,
    async close() {
      await secondClient.close();
      await observer.shutdown();
      await cluster.close();
    },
  };
}

testClient('through an observer', underTest);

describe('an observer in Node.js', proves('Read replicas', 'Node.js'), () => {
  let cluster: GuardedCluster;
  let observer: RunningNode;

  beforeAll(async () => {
    cluster = await startGuardedCluster();
    await cluster.nodes[0]!.client.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)');
    observer = await observe(cluster, 'observer');
    await observer.client.ready();
  });

  afterAll(async () => {
    await observer?.shutdown();
    await cluster?.close();
  });

  /** Waits until the observer and a member have the same hash at the same index. */
  async function sameHash(): Promise<{ index: number; hash: string }> {
    return eventually(async () => {
      await cluster.nodes[0]!.client.query('SELECT 1');
      const [one, other] = [cluster.nodes[0]!, observer].map(({ service }) =>
        service.databaseHash(),
      );
      return one!.index === other!.index && one!.hash === other!.hash ? one! : null;
    });
  }

  test('reads its own writes locally, and is notified of other writes', async () => {
    const changes: unknown[] = [];
    const stop = observer.observing!.onApplied((change) => changes.push(change), ['t']);
    const { index } = await observer.client.execute("INSERT INTO t (v) VALUES ('here')");
    const own = await observer.client.queryRaw('SELECT v FROM t', [], { consistency: 'session' });
    expect(own.rows).toEqual([['here']]);
    expect(own.index).toBeGreaterThanOrEqual(index);
    await eventually(() => changes.length > 0);
    stop();
    await cluster.nodes[1]!.client.execute("INSERT INTO t (v) VALUES ('there')");
    const fresh = await eventually(async () => {
      const rows = await observer.client.query('SELECT v FROM t', [], { consistency: 'stale' });
      return rows.length === 2 ? rows : null;
    });
    expect(fresh).toEqual([{ v: 'here' }, { v: 'there' }]);
    const bounded = { consistency: { maxLagMs: 5000 } } as const;
    expect(await observer.client.query('SELECT count(*) AS n FROM t', [], bounded)).toEqual([
      { n: 2 },
    ]);
    await sameHash();
  });

  test('reports its role and feeder', async () => {
    const status = await observer.client.status();
    expect(status.role).toBe('observer');
    expect(status.members).toHaveLength(3);
    expect(cluster.urls).toContain(observer.observing!.state().feeder);
    expect(
      observer.service.metrics().find(({ name }) => name === 'quorlite_observer_fed')!.value,
    ).toBe(1);
  });

  test('resumes from its stored state after a restart, even while the cluster is unreachable', async () => {
    await observer.shutdown();
    const unreachable = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    observer = await observe(cluster, 'observer', { observe: [...cluster.urls, unreachable] });
    await observer.client.ready();
    const before = await sameHash();
    await observer.shutdown();
    await cluster.nodes[0]!.client.execute("INSERT INTO t (v) VALUES ('meanwhile')");
    // With the cluster unreachable, stale reads use the stored data and other calls fail with a
    // reason.
    const alone = await observe(cluster, 'observer', { observe: [unreachable] });
    expect(alone.service.databaseHash()).toEqual(before);
    expect(
      await alone.client.query('SELECT count(*) AS n FROM t', [], { consistency: 'stale' }),
    ).toEqual([{ n: 2 }]);
    await expect(
      alone.client.execute('DELETE FROM t', [], { timeoutMs: 300 }),
    ).rejects.toMatchObject({ code: 'NO_QUORUM', outcome: 'not-applied' });
    await alone.shutdown();
    observer = await observe(cluster, 'observer');
    await sameHash();
    expect(observer.observing!.state().counters.snapshots).toBe(0);
  });

  test('survives repeated shutdowns of its feeder', async () => {
    for (let round = 0; round < 2; round++) {
      const { feeder } = observer.observing!.state();
      const id = cluster.urls.indexOf(feeder!) + 1;
      await cluster.nodes[id - 1]!.shutdown();
      await observer.client.execute("INSERT INTO t (v) VALUES ('without one')");
      const own = await observer.client.query('SELECT v FROM t', [], { consistency: 'session' });
      expect(own.at(-1)).toEqual({ v: 'without one' });
      await cluster.restart(id);
      await eventually(() => observer.observing!.state().feeder);
    }
    await sameHash();
  }, 60_000);

  test('reports that its token was rejected', async () => {
    const stranger = await observe(cluster, 'stranger', { token: 'a wrong one of some length' });
    const failure = await withShortTimeout(
      500,
      (timeoutMs) => stranger.client.ready({ timeoutMs }).catch((error: Error) => error),
      (error) => error instanceof Error && !error.message.includes('the token is invalid'),
    );
    expect(failure).toMatchObject({
      code: 'NO_QUORUM',
      message: expect.stringContaining('the token is invalid'),
    });
    // The error must blame the observer's token, not the caller's.
    const refused = { code: 'NOT_READY', message: expect.stringMatching(/rejected this observer/) };
    await expect(stranger.client.query('SELECT 1')).rejects.toMatchObject(refused);
    const write = stranger.client.execute('DELETE FROM t');
    await expect(write).rejects.toMatchObject({ ...refused, outcome: 'not-applied' });
    await stranger.shutdown();
  });

  test("observers and members cannot use each other's data directories", async () => {
    const own = { dataDir: join(cluster.directory, 'alone'), engine: engineUnderTest() };
    const member = await startNode({ ...own, log: 'silent' });
    await member.shutdown();
    await expect(observe(cluster, 'alone')).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
    const dataDir = join(cluster.directory, 'stranger');
    await expect(
      startNode({ dataDir, engine: engineUnderTest(), log: 'silent' }),
    ).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });

  test.each<[NodeConfig, RegExp]>([
    [{ secretRaft: 'a secret that it must not have' }, /secretRaft/],
    [{ observe: [] }, /at least one/],
    [{ nodes: { 1: 'http://127.0.0.1:1' } }, /nodes/],
    [{ role: 'learner' }, /role/],
    [{ observe: ['not a url'] }, /observe/],
  ])('%j is refused', async (config, message) => {
    await expect(observe(cluster, 'refused', config)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(message),
    });
  });
});
