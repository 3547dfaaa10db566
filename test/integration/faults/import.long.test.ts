/** Imports on real processes: a leader that dies, and a disk that fills. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { run, runHere } from '../../support/cli.ts';
import { exportHash } from '../../support/conformance/runtime.ts';
import { numbers } from '../../support/exports.ts';
import { atShare, bigDump, bytes, names, values } from '../../support/imports.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { canMount, mountSmallDisk } from '../../support/small-disk.ts';

const TIMEOUT_MS = 120_000;
/** Twelve slices, of which about three are in flight. */
const ROWS = 24_000;

async function clusterOf(
  ...given: Parameters<typeof ProcessCluster.create>
): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(...given);
  onTestFinished(() => cluster.dispose());
  return cluster;
}

function clientOf(urls: string | string[]): Client {
  const client = patientClient(urls, { followLeader: Array.isArray(urls) });
  onTestFinished(() => client.close());
  return client;
}

test('an import survives a leader crash: each row is imported once, and all replicas are equal', {
  timeout: TIMEOUT_MS,
}, async () => {
  const cluster = await clusterOf(3);
  await cluster.start();
  const leader = await cluster.leader();
  const db = clientOf(cluster.urls);
  const { tables } = await db.import(
    bigDump(ROWS),
    atShare(0.3, () => leader.signal('SIGKILL')),
  );
  expect(tables).toMatchObject([{ rows: ROWS, loaded: ROWS }]);
  await leader.ended;
  // Without threads, and with another cache than the others.
  await leader.start({ args: ['--limits', 'readerThreads=0'] });
  await db.settings.set({ changeMs: 60_000 });
  const script = `CREATE TABLE big (a); CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('a');
    ${numbers(50_000)} INSERT INTO big SELECT random() FROM n;`;
  await db.import(bytes(script), { existing: 'replace' });
  expect(await values(db, 'SELECT count(a) FROM big')).toEqual([50_000]);
  const hashes = await Promise.all(cluster.urls.map((url) => exportHash(clientOf(url))));
  expect(new Set(hashes).size).toBe(1);
});

test.skipIf(!canMount())(
  'an import onto a full disk publishes nothing, and the same command resumes it (needs user namespaces)',
  { timeout: TIMEOUT_MS },
  async () => {
    const cluster = await clusterOf(1);
    const node = cluster.nodes[0]!;
    // The file is larger than the 24 MiB that this leaves above `minFreeBytes`.
    const disk = await mountSmallDisk(node.dataDir, 88);
    onTestFinished(disk.close);
    await node.start({ through: disk.through });
    const file = join(cluster.directory, 'big.sql');
    const row = `INSERT INTO big VALUES ('${'x'.repeat(100_000)}');\n`;
    writeFileSync(file, `CREATE TABLE big (a);\n${row.repeat(260)}`);
    const failed = await run(['import', file, node.url, '--timeout', '4000']);
    expect(failed.stderr).toContain('nothing was imported yet: run the same import again');
    await eventually(() => /ENOSPC|disk is full/i.test(node.output));

    await node.stop('SIGKILL');
    disk.resize(400);
    await node.start({ through: disk.through });
    const db = clientOf(node.url);
    expect(await names(db)).not.toContain('big');
    expect((await runHere(['import', file, node.url])).stdout).toMatch(
      /imported 260 rows \(\d+ by an earlier attempt\)/,
    );
    expect(await values(db, 'SELECT sum(length(a)) FROM big')).toEqual([26_000_000]);
  },
);
