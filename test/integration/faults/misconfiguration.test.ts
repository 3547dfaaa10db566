/**
 * Operator mistakes are rejected at startup or on connection, with a remedy, and without harm to
 * the other nodes.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { Hello } from '../../../src/transport/contract.ts';
import { floorRefusal } from '../../../src/wire/feature-level.ts';
import {
  eventually,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { approach, newcomer, type Reception } from '../../support/scripted-peer.ts';

/** Exit code of a usage error, which includes invalid configuration. */
const USAGE = 2;
/** Exit code of any other failure. */
const FAILED = 1;
const RAFT_SECRET = 'the Raft secret of this cluster';

vi.setConfig({ testTimeout: 120_000 });

let cluster: ProcessCluster;
let engine = '';

beforeAll(async () => {
  cluster = await ProcessCluster.create(3, ['--secret-raft', RAFT_SECRET]);
  await cluster.start();
  const version = (await (await fetch(`${cluster.urls[0]}/v1/version`)).json()) as {
    engine: string;
  };
  engine = version.engine;
});
afterAll(() => cluster?.dispose());

/** Starts a node that must fail at startup, and returns its output. */
async function refusedAtStart(node: NodeProcess, code: number): Promise<string> {
  node.launch();
  expect(await node.ended, node.output).toBe(code);
  expect(node.output).not.toMatch(/^ready/m);
  expect(node.output).not.toMatch(/\n\s+at /);
  return node.output;
}

/** Expects all three nodes to accept writes. */
async function expectHealthy(): Promise<void> {
  await cluster.start();
  for (const url of cluster.urls) {
    const client = patientClient(url, { followLeader: false });
    await client.execute('CREATE TABLE IF NOT EXISTS t (n)');
    await client.close();
  }
}

describe('startup rejects', () => {
  test('a data directory that cannot be created', async () => {
    const file = join(cluster.directory, 'file');
    writeFileSync(file, '');
    const args = ['--data-dir', join(file, 'data'), '--listen', '127.0.0.1:0'];
    const output = await refusedAtStart(cluster.guest(1, '', '', args), FAILED);
    expect(output).toMatch(/STORAGE_FAILED: the data directory cannot be used: .*ENOTDIR/);
    expect(output).toMatch(/check dataDir/);
  });

  test('a port that is in use', async () => {
    const { id, url, dataDir } = cluster.nodes[1]!;
    const args = ['--data-dir', `${dataDir}-twin`, '--listen', new URL(url).host];
    const output = await refusedAtStart(cluster.guest(id, url, dataDir, args), USAGE);
    expect(output).toMatch(/is in use: stop the process that uses it, or set listen/);
    await expectHealthy();
  });

  test('the data directory of another node id', async () => {
    const two = cluster.nodes[1]!;
    await two.stop();
    const args = ['--id', '3', '--nodes', cluster.nodesFlag, '--data-dir', two.dataDir];
    const listen = ['--listen', new URL(two.url).host, '--secret-raft', RAFT_SECRET];
    const changed = cluster.guest(3, two.url, two.dataDir, [...args, ...listen]);
    const output = await refusedAtStart(changed, USAGE);
    expect(output).toContain('this data directory belongs to node 2');
    expect(output).toContain('start with --id 2');
    await expectHealthy();
  });

  test('a mistyped configuration key', async () => {
    const file = join(cluster.directory, 'mistyped.toml');
    writeFileSync(file, 'id = 1\ndataDri = "data"\n');
    const output = await refusedAtStart(
      cluster.guest(1, '', '', ['--config', file, '--listen', '127.0.0.1:0']),
      USAGE,
    );
    expect(output).toMatch(/unknown key "dataDri" in .*mistyped\.toml:2; did you mean dataDir\?/);
  });

  test('listening beyond loopback without secrets', async () => {
    const output = await refusedAtStart(
      cluster.guest(1, '', '', ['--listen', '0.0.0.0:0', '--secret-raft', RAFT_SECRET]),
      USAGE,
    );
    expect(output).toMatch(/secretApi/);
    expect(output).toMatch(/listen on 127\.0\.0\.1|loopback/);
  });
});

describe('the peer handshake', () => {
  /** Connects to node 1 and returns the result. Node 1 must log the same reason. */
  async function knock(hello: Hello, secret: string | null = RAFT_SECRET): Promise<Reception> {
    const [one] = cluster.nodes;
    const stranger = approach(one!.url, 1, hello, secret);
    try {
      const reception = await stranger.reception;
      if (reception.refused !== null) {
        const logged = JSON.stringify(reception.refused).slice(1, -1);
        await eventually(() => one!.output.includes(logged));
      }
      return reception;
    } finally {
      stranger.transport.close();
    }
  }

  test('admits a valid peer, from which each case below differs in one respect', async () => {
    expect((await knock(newcomer(9, engine))).by?.node).toBe(1);
  });

  test('rejects a wrong or missing secret', async () => {
    for (const secret of ['the Raft secret of another cluster', null]) {
      const { refused } = await knock(newcomer(10, engine), secret);
      expect(refused).toMatch(/the Raft secrets differ: set the same secretRaft on all nodes/);
    }
  });

  test('rejects another cluster', async () => {
    const { refused } = await knock({ ...newcomer(11, engine), cluster: 4711, pristine: false });
    expect(refused).toMatch(/cluster ID mismatch: node 1 belongs to [0-9a-f]{14}, node 11 to/);
    expect(refused).toMatch(/delete the data directory of the node that is in the wrong cluster/);
  });

  test('rejects another engine', async () => {
    const { refused } = await knock(newcomer(12, `${engine}0`));
    expect(refused).toMatch(/ENGINE_MISMATCH: node 12 runs .*: run the same release on all nodes/);
  });

  test('rejects an incompatible protocol version', async () => {
    const { refused } = await knock({ ...newcomer(13, engine), protocol: [7, 9] });
    expect(refused).toMatch(/protocol version mismatch: .*; upgrade the older one/);
  });

  test('rejects a release that lacks the lowest feature level at which nodes serve', async () => {
    const { refused } = await knock({ ...newcomer(14, engine), levels: [1, 6] });
    expect(refused).toMatch(floorRefusal(14, 6));
  });

  test('rejects the node id of a live replica', async () => {
    const { refused } = await knock(newcomer(2, engine));
    expect(refused).toMatch(/CONFIG_INVALID: node id 2 is in use/);
  });

  test('rejects a node of another cluster that is configured into this one', async () => {
    const two = cluster.nodes[1]!;
    const other = join(cluster.directory, 'other');
    const founder = cluster.guest(2, two.url, other, ['--data-dir', other, '--id', '2']);
    await two.stop();
    const own = ['--nodes', `2=${two.url}`];
    founder.launch({ args: own });
    await founder.says(/^ready/m);
    await founder.stop();

    const args = ['--nodes', cluster.nodesFlag, '--secret-raft', RAFT_SECRET];
    founder.launch({ args });
    await founder.says(/cluster ID mismatch: .*delete the data directory/);
    await founder.stop();
    await expectHealthy();
    const { members } = (await cluster.nodes[0]!.status())!;
    expect(members.map(({ id }) => id)).toEqual([1, 2, 3]);
  });
});
