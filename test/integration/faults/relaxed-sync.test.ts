/**
 * The relaxed sync modes. Acknowledged writes survive a process crash, because the operating system
 * has them. After a reboot, which may have lost writes, a replica must recover (rule D12).
 */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { openNodeFolder } from '../../../src/runtime/servers/files.ts';
import type { Identity } from '../../../src/storage/contract.ts';
import { createIdentityStore } from '../../../src/storage/identity.ts';
import {
  eventually,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';

let cluster: ProcessCluster;
let client: Client;

/** Shares one cluster within a group of tests. Each test must leave it healthy. */
function useCluster(mode: string): void {
  beforeAll(async () => {
    cluster = await ProcessCluster.create(3, ['--sync', mode]);
    await cluster.start();
    client = patientClient(cluster.urls);
    await client.execute('CREATE TABLE t (n INTEGER)');
  });
  beforeEach(() => client.execute('DELETE FROM t'));
  afterAll(async () => {
    await client?.close();
    await cluster?.dispose();
  });
}

/** The identity in a stopped node's folder. */
function identityOf(node: NodeProcess): Identity {
  return createIdentityStore(openNodeFolder(node.dataDir)).load()!;
}

/** Makes a stopped node believe that its machine has rebooted. */
function forgetBoot(node: NodeProcess): void {
  const identity = identityOf(node);
  const store = createIdentityStore(openNodeFolder(node.dataDir));
  store.save({ ...identity, osBootId: 'a boot of long ago' });
}

async function survivesProcesses(): Promise<void> {
  const writes = Array.from({ length: 200 }, (_, n) =>
    client.execute('INSERT INTO t VALUES (?)', [n]),
  );
  await Promise.all(writes);
  await cluster.stop('SIGKILL');
  await cluster.start();
  const [row] = await client.query('SELECT count(*) AS rows, count(DISTINCT n) AS n FROM t');
  expect(row).toEqual({ rows: 200, n: 200 });
}

describe('sync interval', () => {
  useCluster('interval:5000ms');
  test('acknowledged writes survive kill -9 of all processes', survivesProcesses, 120_000);
});

describe('sync os', () => {
  useCluster('os');
  test('acknowledged writes survive kill -9 of all processes', survivesProcesses, 120_000);

  test('a replica recovers from its peers after a reboot, and then votes again', async () => {
    const [lost, other] = await cluster.followers();
    const leader = await cluster.leader();
    await lost!.stop('SIGKILL');
    const { osBootId } = identityOf(lost!);
    forgetBoot(lost!);

    await lost!.start();
    // The new boot id is stored only when recovery finishes. The log is then durable up to an entry
    // of this leader.
    await eventually(() => identityOf(lost!).osBootId === osBootId);
    await client.execute('INSERT INTO t VALUES (1)');

    // Kill the leader, so that the next majority needs the recovered replica.
    await leader.stop('SIGKILL');
    await client.execute('INSERT INTO t VALUES (2)');
    expect((await other!.status())!.leader).not.toBe(leader.id);
    expect(await client.query('SELECT n FROM t ORDER BY n')).toEqual([{ n: 1 }, { n: 2 }]);
    await leader.start();
  }, 120_000);

  test('a recovering replica does not vote', async () => {
    await client.execute('INSERT INTO t VALUES (1)');
    const leader = await cluster.leader();
    const [one, two] = await cluster.followers();
    await cluster.stop('SIGKILL');
    forgetBoot(one!);

    // One intact replica and one recovering replica do not form a trustworthy majority.
    one!.launch();
    two!.launch();
    await Promise.all([one, two].map((node) => node!.says(/node starts/)));
    const refused = await fetchWrite(two!.url);
    expect(refused).toBe('NO_QUORUM');
    expect([one!.output, two!.output].join()).not.toMatch(/"role":"leader"/);

    await leader.start();
    const rows = await client.query('SELECT n FROM t');
    expect(rows).toEqual([{ n: 1 }]);
  }, 120_000);
});

/** Returns the error code of a write whose timeout is longer than two elections. */
async function fetchWrite(url: string): Promise<string> {
  const body = JSON.stringify({ sql: 'INSERT INTO t VALUES (9)', timeoutMs: 4500 });
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  const response = await eventually(() => fetch(`${url}/v1/execute`, post).catch(() => null));
  return ((await response.json()) as { code: string }).code;
}
