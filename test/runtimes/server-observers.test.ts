/**
 * Tests observers on the other server runtimes; `test/integration/cluster/observer.test.ts` covers Node.js.
 * Each replicates the same server, is killed, and resumes.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { exportHash } from '../support/conformance/runtime.ts';
import { engineUnderTest } from '../support/engine.ts';
import {
  freePorts,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../support/process-cluster.ts';
import { proves } from '../support/proves.ts';
import { quorliteOn, SERVER_RUNTIMES, type ServerRuntime } from '../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

interface Observer {
  readonly url: string;
  start(): Promise<void>;
  kill(): Promise<unknown>;
}

const COUNT = 'SELECT count(*) AS n FROM met';

describe('an observer replicates and resumes after a crash', () => {
  let cluster: ProcessCluster;
  let db: Client;

  beforeAll(async () => {
    cluster = await ProcessCluster.create(1);
    await cluster.start();
    db = patientClient(cluster.urls);
    await db.execute('CREATE TABLE met (runtime TEXT)');
  });

  afterAll(async () => {
    await db?.close();
    await cluster?.dispose();
  });

  /** Replicates the server, is killed, and catches up. */
  async function follow(name: string, observer: Observer): Promise<void> {
    await observer.start();
    const before = await through(observer, async (client) => {
      await client.execute('INSERT INTO met VALUES (?)', [name]);
      expect((await client.status()).role).toBe('observer');
      return client.query(COUNT, [], { consistency: 'stale' });
    });
    expect(before).toEqual(await db.query(COUNT));
    await observer.kill();
    await db.execute("INSERT INTO met VALUES ('meanwhile')");
    await observer.start();
    await through(observer, async (client) => {
      expect(await exportHash(client)).toBe(await exportHash(db));
    });
  }

  async function observerOn(runtime: ServerRuntime): Promise<NodeProcess> {
    const [port] = await freePorts(1);
    const dataDir = join(cluster.directory, runtime.column);
    const args = [
      ...['--observe', cluster.urls[0]!, '--listen', `127.0.0.1:${port}`],
      ...['--data-dir', dataDir, '--engine', engineUnderTest().id.name],
    ];
    return cluster.guest(0, `http://127.0.0.1:${port}`, dataDir, args, quorliteOn(runtime));
  }

  /** Runs `use` with a new client that knows no other node. */
  async function through<T>({ url }: Observer, use: (client: Client) => Promise<T>): Promise<T> {
    const client = patientClient(url, { followLeader: false });
    try {
      return await use(client);
    } finally {
      await client.close();
    }
  }

  for (const runtime of SERVER_RUNTIMES.filter(({ name }) => name !== 'node')) {
    test.skipIf(runtime.missing !== '')(
      `${runtime.name} ${runtime.missing}`,
      {
        timeout: 60_000,
        ...proves('Read replicas', runtime.column),
      },
      async () => {
        const observer = await observerOn(runtime);
        await follow(runtime.name, {
          url: observer.url,
          start: () => observer.start(),
          kill: () => observer.stop('SIGKILL'),
        });
      },
    );
  }

  test.skipIf(MISSING_WORKERD !== '')(
    `workerd ${MISSING_WORKERD}`,
    {
      timeout: 60_000,
      ...proves('Read replicas', 'workerd'),
    },
    async ({ onTestFinished }) => {
      const observer = await WorkerdProcess.create({
        entry: 'test/runtimes/counted-worker.ts',
        className: 'QuorliteObserver',
        variables: () => ({ QUORLITE_OBSERVE: cluster.urls[0]! }),
      });
      onTestFinished(() => observer.destroy());
      await follow('workerd', observer);
    },
  );
});
