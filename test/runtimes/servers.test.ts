/** Node.js, Deno and Bun as servers: each alone, and together in one cluster. */

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { forgetLog, metricOf } from '../support/compact-log.ts';
import { exportHash, type RuntimeNode, testRuntime } from '../support/conformance/runtime.ts';
import {
  eventually,
  type NodeProcess,
  OWN_RUNTIME,
  ProcessCluster,
  patientClient,
} from '../support/process-cluster.ts';
import { proves } from '../support/proves.ts';
import {
  quorliteOn,
  SERVER_RUNTIMES,
  type ServerRuntime,
  serverRuntime,
} from '../support/runtimes.ts';
import { reference } from './reference.ts';

/** Time for a test that starts processes several times, on a machine that is busy with others. */
const TIMEOUT_MS = 120_000;

function commandOf(runtime: ServerRuntime): readonly string[] {
  return runtime.name === 'node' ? OWN_RUNTIME : quorliteOn(runtime);
}

async function createNode(runtime: ServerRuntime): Promise<RuntimeNode> {
  const cluster = await ProcessCluster.create(1, [], [commandOf(runtime)]);
  return {
    start: () => cluster.start(),
    kill: () => cluster.stop('SIGKILL'),
    async stop() {
      expect(await cluster.nodes[0]!.stop('SIGTERM')).toBe(0);
    },
    connect: () => patientClient(cluster.urls),
    url: () => cluster.urls[0]!,
    dispose: () => cluster.dispose(),
  };
}

for (const runtime of SERVER_RUNTIMES) {
  describe.skipIf(runtime.missing !== '')(`${runtime.name} ${runtime.missing}`, () => {
    const create = (): Promise<RuntimeNode> => createNode(runtime);
    const { name, column } = runtime;
    const isBrief = ciOrCampaign(name !== 'bun', false);
    testRuntime(name, { create, column, serves: true, isBrief, timeoutMs: TIMEOUT_MS }, reference);

    test('a second process on the same directory is rejected, on any runtime', {
      timeout: TIMEOUT_MS,
      ...proves('Storage is locked against a second node', column),
    }, async () => {
      const cluster = await ProcessCluster.create(1, [], [commandOf(runtime)]);
      try {
        await cluster.start();
        const [first] = cluster.nodes;
        const version = await fetch(`${first!.url}/v1/version`);
        expect(((await version.json()) as { runtime: string }).runtime).toMatch(runtime.says);
        const intruder = cluster.guest(1, '', first!.dataDir, [
          ...['--listen', '127.0.0.1:0', '--data-dir', first!.dataDir],
        ]);
        intruder.launch();
        expect(await intruder.ended).toBe(2);
        expect(intruder.output).toMatch(/is in use by another node/);
      } finally {
        await cluster.dispose();
      }
    });
  });
}

const MIXED = ['node', 'deno', 'bun'] as const;
const WRITES = ciOrCampaign(5, 20);
const COLUMNS = MIXED.map((name) => serverRuntime(name).column);
const missing = MIXED.map((name) => serverRuntime(name).missing).find((text) => text !== '') ?? '';

describe.skipIf(missing !== '')(`a cluster of Node, Deno and Bun ${missing}`, () => {
  let cluster: ProcessCluster;
  const clients: Client[] = [];

  beforeAll(async () => {
    cluster = await ProcessCluster.create(3, [], MIXED.map(serverRuntime).map(commandOf));
  });
  // Each test leaves three voters, which may be stopped if it has failed.
  beforeEach(() => cluster.start());
  afterEach(async () => {
    await Promise.all(clients.splice(0).map((client) => client.close()));
  });
  afterAll(() => cluster?.dispose());

  function connected(urls: readonly string[]): Client {
    const client = patientClient(urls);
    clients.push(client);
    return client;
  }

  /** A client that stays at one node. */
  function clientAt({ url }: NodeProcess): Client {
    const client = patientClient(url, { followLeader: false });
    clients.push(client);
    return client;
  }

  test('each runtime leads, is killed and rejoins without losing an acknowledged write', {
    timeout: 3 * TIMEOUT_MS,
    ...proves(['Mixed-runtime clusters', 'Leader failover'], ...COLUMNS),
  }, async () => {
    const client = connected(cluster.urls);
    await client.execute('CREATE TABLE written (round INTEGER, n INTEGER, PRIMARY KEY (round, n))');
    const acknowledged: [number, number][] = [];
    async function write(round: number, count: number): Promise<void> {
      for (let n = 1; n <= count; n++) {
        await client.execute('INSERT INTO written VALUES (?, ?)', [round, n]);
        acknowledged.push([round, n]);
      }
    }

    let round = 0;
    for (const node of cluster.nodes) {
      await eventually(async () => {
        if ((await cluster.leader()) === node) return true;
        await client.cluster.transfer(node.id).catch(() => {});
        return null;
      });
      await write(++round, WRITES);
      // Kill it with writes in flight. Those without a response are retried and take effect once.
      const writing = write(++round, 3 * WRITES);
      await node.stop('SIGKILL');
      await writing;
      await write(++round, WRITES);
      await node.start();
    }

    const rows = await client.queryRaw('SELECT round, n FROM written ORDER BY round, n');
    expect(rows.rows).toEqual(acknowledged);
    const hashes = await Promise.all(
      cluster.urls.map(async (url) => {
        const one = connected([url]);
        await one.queryRaw('SELECT 1', [], { consistency: 'session', minIndex: rows.index });
        return exportHash(one);
      }),
    );
    expect(new Set(hashes).size).toBe(1);

    await cluster.stop('SIGKILL');
    await cluster.start();
    const after = await client.queryRaw('SELECT round, n FROM written ORDER BY round, n');
    expect(after.rows).toEqual(acknowledged);
  });

  for (const [at, name] of MIXED.entries()) {
    // A node that heals itself moves all its data aside, and continues like one with an empty disk.
    for (const lost of ciOrCampaign(['log'], ['log', 'disk'])) {
      test(`${name} loses its ${lost}, catches up from a snapshot, and votes again`, {
        timeout: TIMEOUT_MS,
        ...proves('Catch-up from a snapshot', serverRuntime(name).column),
      }, async () => {
        const late = cluster.nodes[at]!;
        const others = cluster.nodes.filter((node) => node !== late).map(clientAt);
        const client = others[0]!;
        await client.batch(
          'DROP TABLE IF EXISTS filled; CREATE TABLE filled (n INTEGER PRIMARY KEY, bytes BLOB)',
        );
        await late.stop();
        if (lost === 'disk') {
          late.wipe();
        } else {
          const files = readdirSync(late.dataDir).filter((file) => /^log-.*\.seg$/.test(file));
          expect(files.length).toBeGreaterThan(0);
          for (const file of files) rmSync(join(late.dataDir, file));
        }
        await client.execute(
          'INSERT INTO filled SELECT value, randomblob(50000) FROM generate_series(1, 30)',
        );
        await forgetLog(others);
        const { index } = await client.queryRaw('SELECT count(*) FROM filled');
        await late.start();
        expect(late.output.includes('damaged data moved aside')).toBe(lost === 'log');
        const own = clientAt(late);
        const caughtUp = { consistency: 'session', minIndex: index } as const;
        expect(await own.queryValue('SELECT count(*) FROM filled', [], caughtUp)).toBe(30);
        expect(await exportHash(own)).toBe(await exportHash(client));
        expect(await metricOf(own, 'snapshot_received_bytes_total')).toBeGreaterThan(0);
        await eventually(async () => {
          const { members } = (await (await cluster.leader()).status())!;
          return members.length === 3 && members.every(({ voter }) => voter);
        });
      });
    }
  }
});
