/**
 * The client suite over real sockets: remote clients of three processes, and embedded clients of
 * three nodes.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { type ClientUnderTest, testClient } from '../../support/conformance/client.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { freePorts, ProcessCluster } from '../../support/process-cluster.ts';

const TOKEN = 'the API secret of this suite';
const RAFT_SECRET = 'the Raft secret of this suite';
/** These tests simulate no power loss, so their many small writes can skip fsync. */
const SYNC = 'os';

async function remote(): Promise<ClientUnderTest> {
  const args = ['--secret-api', TOKEN, '--secret-raft', RAFT_SECRET, '--sync', SYNC];
  const cluster = await ProcessCluster.create(3, args);
  await cluster.start();
  const client = connect(cluster.urls, { token: TOKEN });
  // The second client stays on one node, which may be a follower.
  const secondClient = connect(cluster.urls[2]!, { token: TOKEN, followLeader: false });
  return {
    client,
    secondClient,
    async close() {
      await Promise.all([client.close(), secondClient.close()]);
      await cluster.dispose();
    },
  };
}

async function embedded(): Promise<ClientUnderTest> {
  const directory = mkdtempSync(join(tmpdir(), 'quorlite-embedded-'));
  const ports = await freePorts(3);
  const nodes = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
  const started: RunningNode[] = await Promise.all(
    [1, 2, 3].map((id) => {
      const dataDir = join(directory, String(id));
      const own = { id, dataDir, engine: engineUnderTest() };
      return startNode({ ...own, nodes, secretRaft: RAFT_SECRET, sync: SYNC, log: 'silent' });
    }),
  );
  const [one, two] = started;
  await one!.client.ready();
  return {
    client: one!.client,
    secondClient: two!.client,
    async close() {
      await Promise.all(started.map((node) => node.shutdown()));
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

testClient('remote, three processes', remote);
// In CI, the embedded client runs this suite in virtual time and on an observer. Engine differences
// affect both kinds of client equally, so the second engine tests only one.
if (ciOrCampaign(false, engineUnderTest().id.name === 'sqlite')) {
  testClient('embedded, three nodes of one process', embedded);
}
