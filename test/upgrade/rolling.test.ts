/**
 * The nodes of a loaded cluster are exchanged one by one, from each release that there was to this one, with clients of
 * both. One goes back before the feature level rises, as an operator would who has second thoughts.
 */
import { createHash } from 'node:crypto';
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import { FEATURE_LEVELS } from '../../src/wire/feature-level.ts';
import {
  eventually,
  MAIN,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../kit/process-cluster.ts';
import { RELEASES, releasedBuild, releasedClient, releasedCommand } from '../kit/released.ts';
import { ensureBuilt } from '../support/build.ts';
import { prepareLoad, startLoad } from './load.ts';

const PATIENT = { timeoutMs: 60_000 };
const OWN = [process.execPath, MAIN];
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
  for await (const chunk of client.export(fresh)) hash.update(chunk);
  await client.close();
  return hash.digest('hex');
}

describe.each(RELEASES)('from %s', (release) => {
  beforeAll(() => {
    ensureBuilt();
    releasedBuild(release);
  }, 600_000);

  test('no write fails, is lost or doubled; all nodes hold equal data; the level rises at the end', {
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
    const load = startLoad({ old: clients.old, new: clients.new });
    const [first, second, third] = nodes as readonly [NodeProcess, NodeProcess, NodeProcess];

    await exchange(first, OWN);
    await exchange(second, OWN);
    expect((await first.status())?.features).toMatchObject({
      level: 1,
      waiting: expect.stringContaining('node 3'),
    });
    for (const name of ['old, one node', 'new, one node'] as const) {
      const rows = await clients[name].query('SELECT count(*) AS n FROM written');
      expect(rows).toHaveLength(1);
    }
    // Whichever node answers, of either release.
    const counter = clients['new, one node'].counter('early');
    for (const ask of [() => counter.add(), () => counter.get()]) {
      await expect(ask()).rejects.toMatchObject({ code: 'NOT_SUPPORTED', outcome: 'not-applied' });
    }
    for (const { url } of [first, third]) {
      const client = patientClient(url, { followLeader: false });
      await expect(client.live('SELECT 1').next()).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
      expect(await client.query('SELECT 1 AS n', [], { cache: true })).toEqual([{ n: 1 }]);
      await client.close();
    }
    await exchange(first, old);
    await exchange(first, OWN);
    await exchange(third, OWN);
    await eventually(async () => (await third.status())?.features?.level === FEATURE_LEVELS[1]);
    expect(await counter.add()).toMatchObject({ value: 1 });
    await load.stop();

    expect(load.writers.map(({ error }) => error)).toEqual([null, null]);
    const { rows, index } = await clients.old.queryRaw(
      'SELECT writer, count(*), count(DISTINCT number) FROM written GROUP BY writer ORDER BY writer DESC',
    );
    expect(rows).toEqual(load.writers.map(({ name, written }) => [name, written, written]));
    const hashes = await Promise.all(urls.map((url) => exportHash(url, index)));
    expect(new Set(hashes).size).toBe(1);

    // The way back is closed now: the older release stops where it would have come to another state.
    await first.stop();
    first.launch({ command: old });
    await first.says(/^error /m);
    expect(await first.ended).toBe(1);
    await Promise.all(Object.values(clients).map((client) => client.close()));
  });
});
