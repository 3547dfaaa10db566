/**
 * Upgrades the nodes of a loaded cluster one by one, from the newest release to this one, with
 * clients of both. One node is downgraded again before the feature level rises.
 */
import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { type Client, startNode } from '../../../src/exports/index.ts';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import { SQLITE_HASH } from '../../../wasm/load/sqlite-hash.ts';
import { ensureBuilt } from '../../support/build.ts';
import { LOAD_PAUSE_MS } from '../../support/campaign.ts';
import {
  eventually,
  type NodeProcess,
  OWN_RUNTIME,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import {
  NEWEST_RELEASE,
  RELEASED_LEVELS,
  releasedBuild,
  releasedClient,
  releasedCommand,
  releasedPackage,
} from '../../support/released.ts';
import { prepareLoad, startLoad } from '../../support/upgrade-load.ts';
import { expectDatabasesKept } from './databases.ts';

const PATIENT = { timeoutMs: 60_000 };
/** How long each mixture of releases is loaded, milliseconds. */
const MIXED_MS = 1000;

let cluster: ProcessCluster | null = null;

afterEach(async () => {
  await cluster?.dispose();
  cluster = null;
});

async function exchange(node: NodeProcess, command: readonly string[]): Promise<void> {
  expect(await node.stop()).toBe(0);
  await node.start({ command });
  await new Promise((resolve) => setTimeout(resolve, MIXED_MS));
}

async function exportHash(url: string, minIndex: number): Promise<string> {
  const client = patientClient(url);
  const hash = createHash('sha256');
  const fresh = { consistency: 'session', minIndex } as const;
  const file = await buffer(client.export(fresh));
  hash.update(file);
  await client.close();
  return hash.digest('hex');
}

/** Each client uses a database that another one has created or forked. */
async function expectTenants(...clients: readonly Client[]): Promise<void> {
  for (const [at, client] of clients.entries()) {
    const next = clients[(at + 1) % clients.length]!;
    await client.databases.create('tenant');
    await next.database('tenant').execute(`CREATE TABLE t AS SELECT ${at} AS n`);
    await next.databases.fork('tenant', 'preview');
    expect(await client.database('preview').query('SELECT n FROM t')).toEqual([{ n: at }]);
    for (const name of ['tenant', 'preview']) await client.databases.delete(name);
  }
}

/** `reader` sees what `writer` does with each module and in an interactive transaction. */
async function expectModules(name: string, writer: Client, reader: Client): Promise<void> {
  await writer.counter(name).add(2);
  await writer.cache('c').set(name, { n: 1 });
  const lock = await writer.lock(name);
  await expect(reader.lock(name, { waitMs: 0 })).rejects.toMatchObject({ code: 'LOCK_HELD' });
  await lock.release();
  const transaction = await writer.begin({ mode: 'immediate' });
  await transaction.execute(`CREATE TABLE "${name}" AS SELECT 1 AS n`);
  await transaction.commit();
  const live = reader.live(`SELECT n FROM "${name}"`);
  const seen = [reader.counter(name).get(), reader.cache('c').get(name), live.next()];
  expect(await Promise.all(seen)).toMatchObject([2, { n: 1 }, { value: [{ n: 1 }] }]);
  await live.return();
}

/** Concurrent callbacks with unawaited statements finish on one row, whichever release serves them. */
async function expectCallbacks(name: string, client: Client): Promise<void> {
  await client.execute(`CREATE TABLE "${name}" AS SELECT 0 AS n`);
  const increment = () =>
    client.transaction(
      async (tx) => {
        const n = await tx.queryValue<number>(`SELECT n FROM "${name}"`);
        await Promise.all([
          tx.execute(`UPDATE "${name}" SET n = ?`, [n + 1]),
          tx.query('SELECT 1'),
          tx.commit(),
        ]);
      },
      { mode: 'concurrent' },
    );
  await Promise.all(Array.from({ length: 6 }, increment));
  const reader = await client.begin();
  expect(await reader.queryValue(`SELECT n FROM "${name}"`)).toBe(6);
  await reader.commit();
}

describe('from the newest release', () => {
  const release = NEWEST_RELEASE;
  const level = RELEASED_LEVELS[release]!;
  beforeAll(() => {
    ensureBuilt();
    releasedBuild(release);
  });

  test('no write fails, is lost or is duplicated, all nodes hold equal data, and the level rises at the end', {
    timeout: 240_000,
  }, async () => {
    const old = releasedCommand(release);
    cluster = await ProcessCluster.create(3, [], [old, old, old]);
    const { nodes, urls } = cluster;
    await cluster.start();
    const clients = {
      old: await releasedClient(release, urls, PATIENT),
      new: patientClient(urls),
      // Each of them through nodes of both releases, whatever leads.
      'old, one node': await releasedClient(release, urls.slice(2), PATIENT),
      'new, one node': patientClient(urls.slice(2)),
    };
    await prepareLoad(clients.new);
    expect((await buffer(clients.new.export())).toString('latin1', 0, 6)).toBe('SQLite');
    const observing = { observe: urls, storage: 'memory', log: 'silent' } as const;
    const oldObserver = await (await releasedPackage(release)).startNode(observing);
    const newObserver = await startNode(observing);
    for (const observer of [oldObserver, newObserver]) {
      onTestFinished(() => observer.shutdown());
      await observer.client.ready(PATIENT);
    }
    const load = startLoad({ old: clients.old, new: clients.new }, LOAD_PAUSE_MS);
    const [first, second, third] = nodes as readonly [NodeProcess, NodeProcess, NodeProcess];

    await exchange(first, OWN_RUNTIME);
    await exchange(second, OWN_RUNTIME);
    expect((await first.status())?.features).toMatchObject({
      level,
      waiting: expect.stringContaining('node 3'),
    });
    for (const name of ['old, one node', 'new, one node'] as const) {
      const rows = await clients[name].query('SELECT count(*) AS n FROM written');
      expect(rows).toHaveLength(1);
    }
    await expectTenants(clients.old, clients['new, one node'], clients['old, one node']);
    await expectModules('old to new', clients.old, clients['new, one node']);
    await expectModules('new to old', clients.new, clients['old, one node']);
    await expectCallbacks('mixed', clients['new, one node']);
    await expectCallbacks('observed', newObserver.client);
    await exchange(first, old);
    await exchange(first, OWN_RUNTIME);
    await exchange(third, OWN_RUNTIME);
    await eventually(async () => (await third.status())?.features?.level === FEATURE_LEVELS[1]);
    await eventually(async () => (await third.status())?.engines?.current.endsWith(SQLITE_HASH));
    await expectModules('upgraded', clients.old, clients.new);
    await expectModules('upgraded, reversed', clients.new, clients.old);
    await expectCallbacks('pipelined', clients['new, one node']);
    await load.stop();

    expect(load.writers.map(({ error }) => error)).toEqual([null, null]);
    const { rows, index } = await clients.old.queryRaw(
      'SELECT writer, count(*), count(DISTINCT number) FROM written GROUP BY writer ORDER BY writer DESC',
    );
    expect(rows).toEqual(load.writers.map(({ name, written }) => [name, written, written]));
    const hashes = await Promise.all(urls.map((url) => exportHash(url, index)));
    expect(new Set(hashes).size).toBe(1);

    // The current observer follows throughout. The old one stops before the new level, and reports why.
    const fresh = { ...PATIENT, consistency: 'session', minIndex: index } as const;
    const total = 'SELECT count(*) FROM written';
    expect(await newObserver.client.query(total, [], fresh)).toEqual(
      await clients.new.query(total),
    );
    expect(newObserver.observing!.state().counters.repairs).toBe(0);
    const reason = `feature level ${FEATURE_LEVELS[1]}`;
    const stopped = await eventually(() => {
      const state = oldObserver.observing!.state();
      return state.waiting.includes(reason) ? state : null;
    });
    expect(stopped.counters.repairs).toBe(0);
    const upgraded = "SELECT name FROM sqlite_schema WHERE name = 'upgraded'";
    expect(await oldObserver.client.query(upgraded, [], { consistency: 'stale' })).toEqual([]);

    await expectDatabasesKept(cluster, clients.new);
    expect(await clients.new.database('forked').query(total)).toEqual(
      await clients.old.query(total),
    );
    // A released client reaches a database by its URL, and stays there when it follows the leader.
    const [follower] = await cluster.followers();
    const named = await releasedClient(release, [`${follower!.url}/databases/created`], PATIENT);
    for (let count = 2; count <= 4; count++) {
      await named.execute("INSERT INTO own VALUES ('released')");
      expect(await clients.new.database('created').query('SELECT * FROM own')).toHaveLength(count);
    }
    await named.close();

    // A downgrade is no longer possible: the older release stops before its state would diverge.
    await first.stop();
    first.launch({ command: old });
    await first.says(/^error /m);
    expect(await first.ended).toBe(1);
    await Promise.all(Object.values(clients).map((client) => client.close()));
  });
});
