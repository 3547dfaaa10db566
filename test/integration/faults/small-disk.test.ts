/**
 * A new member whose disk is too small for the snapshot. The leader retries with backoff, both
 * sides report the problem, and the member joins once there is space.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { forgetLog } from '../../support/compact-log.ts';
import {
  eventually,
  freePorts,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { canMount, mountSmallDisk } from '../../support/small-disk.ts';

/** Number of incompressible rows of one megabyte each. */
const ROWS = 40;
const REFUSED = /needs \d+ MB, [\d.]+ MB free/;

test.skipIf(!canMount())(
  'a snapshot that does not fit on the disk is retried with backoff until it does (needs user namespaces)',
  async () => {
    const cluster = await ProcessCluster.create(1);
    const folder = join(cluster.directory, 'disk');
    const disk = await mountSmallDisk(folder, 30);
    try {
      await cluster.start();
      const [leader] = cluster.nodes;
      const client = patientClient(leader!.url);
      await client.execute('CREATE TABLE t (v BLOB)');
      for (let n = 0; n < ROWS; n++)
        await client.execute('INSERT INTO t VALUES (randomblob(1000000))');
      await forgetLog([client]);

      const [port] = await freePorts(1);
      const url = `http://127.0.0.1:${port}`;
      const nodes = `${cluster.nodesFlag},2=${url}`;
      const flags = ['--id', '2', '--nodes', nodes, '--data-dir', join(folder, 'data')];
      const node = cluster.guest(2, url, join(folder, 'data'), flags);
      node.launch({ through: disk.through });
      const pauses = await eventually(() => {
        const lines = leader!.output.match(/"snapshot refused by a follower".*/g) ?? [];
        const found = lines.map((line) => Number(/"pauseMs":(\d+)/.exec(line)![1]));
        return found.length < 3 ? null : found;
      });
      expect(leader!.output).toMatch(REFUSED);
      expect(node.output).toMatch(REFUSED);
      // Each pause is twice the previous one, with 25% jitter.
      expect(pauses[2]! / pauses[0]!).toBeGreaterThan(2);
      await eventually(async () => {
        const { members = [] } = (await leader!.status()) ?? {};
        return REFUSED.test(members.find(({ id }) => id === 2)?.note ?? '');
      });
      await eventually(async () => REFUSED.test((await node.status())?.waiting ?? ''));

      disk.resize(400);
      await node.says(/^ready /m);
      await client.close();
    } finally {
      await cluster.dispose();
      disk.close();
    }
  },
  240_000,
);
