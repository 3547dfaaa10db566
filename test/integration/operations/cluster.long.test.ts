/** Tests `doctor`, `top` and the log on a cluster of processes with injected problems. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Finding } from '../../../src/tools/cli/doctor/finding.ts';
import type { ClusterStats } from '../../../src/tools/cli/top/stats.ts';
import { runHere } from '../../support/cli.ts';
import { eventually } from '../../support/process-cluster.ts';
import { NEWEST_RELEASE, releasedCommand } from '../../support/released.ts';
import { canMount, mountSmallDisk } from '../../support/small-disk.ts';
import { clientOf, clusterOf, logOf, SECRET } from './kit.ts';

/** Waits until `doctor` reports a matching finding. */
async function diagnosis(url: string, pattern: RegExp, ...more: string[]): Promise<Finding> {
  const line = ({ status, name, detail }: Finding): string => `${status} ${name}: ${detail}`;
  let checks: Finding[] = [];
  await expect
    .poll(
      async () => {
        ({ checks } = JSON.parse((await runHere(['doctor', url, '--json', ...more])).stdout));
        return checks.map(line).join('\n');
      },
      { timeout: 30_000, interval: 200 },
    )
    .toMatch(pattern);
  return checks.find((one) => pattern.test(line(one)))!;
}

/** Runs the command at the end of the suggested fix. */
async function follow({ fix }: Finding): Promise<void> {
  expect(await runHere(fix!.split('quorlite ').at(-1)!.split(' '))).toMatchObject({ code: 0 });
}

test('doctor reports a full database, a lost node and a lost majority, and its suggested commands fix them', async () => {
  const cluster = await clusterOf(3);
  await cluster.start({ args: ['--backup', join(cluster.directory, 'backups')] });
  await diagnosis(cluster.urls[0]!, /ok voters: 3 of 3 connected; failures tolerated: 1/);
  await diagnosis(cluster.urls[0]!, /ok backups/);
  expect((await runHere(['doctor', cluster.urls[0]!])).code).toBe(0);

  const db = clientOf(cluster.urls);
  await db.settings.set({ maxPageCount: 100 });
  await db.execute('CREATE TABLE t AS SELECT zeroblob(350000)');
  await follow(await diagnosis(cluster.urls[0]!, /warn database: \d+ of 100 pages/));
  await diagnosis(cluster.urls[0]!, /ok database: \d+ of 200 pages/);

  const leader = await cluster.leader();
  const [stays, goes] = cluster.nodes.filter((node) => node !== leader);
  const { url, id } = stays!;
  await leader.stop('SIGKILL');
  const next = await cluster.leader(leader);
  await eventually(() =>
    logOf(stays!).some((line) => line['event'] === 'role' && line['leader'] === next.id),
  );
  expect(logOf(stays!)).toContainEqual(
    expect.objectContaining({ level: 'warn', event: 'leader lost', leader: leader.id }),
  );
  expect(logOf(stays!)).toContainEqual(
    expect.objectContaining({ event: 'peer disconnected', peer: leader.id }),
  );
  expect(logOf(stays!).filter((line) => line['node'] !== id)).toEqual([]);
  expect(stays!.output).not.toMatch(/":\d{14}/);

  expect((await runHere(['top', url, '--interval', '100'])).stdout).toContain(
    `${leader.id}  no answer`,
  );
  await follow(await diagnosis(url, new RegExp(`fail node ${leader.id}: is unreachable`)));
  await diagnosis(url, /warn voters: 2 of 2 connected; failures tolerated: 0/);
  await goes!.stop('SIGKILL');
  expect((await diagnosis(url, /fail leader: no majority/)).fix).toContain(
    `start node ${goes!.id}`,
  );
  expect((await runHere(['doctor', url])).code).toBe(1);
  await diagnosis(leader.url, /fail cluster: .*ECONNREFUSED/);
}, 120_000);

test('doctor reports an older release, clock skew, a small disk and backups configured on only one node', async () => {
  const cluster = await clusterOf(3);
  const [small, early, old] = cluster.nodes;
  const { url } = small!;
  const disk = canMount() ? await mountSmallDisk(small!.dataDir, 48) : null;
  onTestFinished(() => disk?.close());
  small!.launch({ through: disk?.through, args: ['--backup', join(cluster.directory, 'backups')] });
  await diagnosis(url, /fail leader: .* has not joined a cluster yet/);
  const clock = join(cluster.directory, 'clock.cjs');
  writeFileSync(clock, 'const { now } = Date; Date.now = () => now() + 3_650_000;');
  await Promise.all([
    early!.start({ env: { NODE_OPTIONS: `--require ${clock}` } }),
    old!.start({ command: releasedCommand(NEWEST_RELEASE) }),
  ]);
  await diagnosis(url, /warn releases: .*node 3 runs 0\.7/);
  await diagnosis(url, /warn node 2: its clock is 36\d\d s ahead/);
  await diagnosis(url, /warn backups: backups stop while node 2 or 3 is the leader/);
  if (disk) await diagnosis(url, /fail node 1: has .* free on its disk/);
  expect(await runHere(['top', old!.url, '--interval', '100'])).toMatchObject({
    code: 0,
    stdout: expect.not.stringContaining('NaN'),
  });
}, 120_000);

test('top shows rates, error codes and plans, and escapes control characters in statements', async () => {
  const cluster = await clusterOf(1, ['--secret-api', SECRET, '--slow-query-ms', '0']);
  await cluster.start();
  const url = cluster.urls[0]!;
  const top = (...more: string[]) =>
    runHere(['top', url, '--token', SECRET, '--interval', '100', ...more]);
  const db = clientOf(url, { token: SECRET });
  await db.execute('CREATE TABLE t AS SELECT 1 AS "\u001b[2J"');
  const { nodes, operations } = await eventually(async () => {
    let isOver = false;
    const screen = top('--json').finally(() => {
      isOver = true;
    });
    while (!isOver)
      await Promise.allSettled([db.query('SELECT * FROM t'), db.query('SELECT * FROM missing')]);
    const figures: ClusterStats = JSON.parse((await screen).stdout);
    return figures.operations.length > 0 ? figures : null;
  });
  expect(operations).toMatchObject([
    { protocol: 'stream', operation: 'query', codes: ['SQL_ERROR'] },
  ]);
  expect(nodes[0]!.requestsPerSecond).toBeGreaterThan(nodes[0]!.errorsPerSecond!);
  const { stdout } = await top();
  expect(stdout).toMatch(/1 +leader +0 +0 /);
  expect(stdout).toMatch(/SELECT \* FROM t\n +SCAN t/);
  expect(stdout).toContain('"\\u001b[2J"');
  await diagnosis(url, /warn node 1: slow query/, '--token', SECRET);
  expect((await diagnosis(url, /fail cluster/)).fix).toContain('--token');
  expect((await top('--count', '0')).code).toBe(2);
});

/** Starts a cluster whose clocks are all an hour ahead, and writes to it. */
async function clusterAhead(size: number) {
  const cluster = await clusterOf(size);
  const clock = join(cluster.directory, 'clock.cjs');
  writeFileSync(clock, 'const { now } = Date; Date.now = () => now() + 3_690_000;');
  await cluster.start({ env: { NODE_OPTIONS: `--require ${clock}` } });
  await clientOf(cluster.urls).execute('CREATE TABLE t (a)');
  return cluster;
}

test('doctor reports the wrong clock of a single node', async () => {
  const { url } = (await clusterAhead(1)).nodes[0]!;
  await diagnosis(url, /warn node 1: the cluster's date is 36\d\d s ahead of this machine's/);
}, 60_000);

test('doctor reports a date in the log that no leader has corrected yet', async () => {
  const cluster = await clusterAhead(2);
  const node = cluster.nodes[0]!;
  await cluster.stop();
  node.launch({ env: {} });
  await eventually(async () => (await node.status()) !== null);
  await diagnosis(node.url, /node 1: .*the log's date is 3\d{3} s ahead of its clock/);
}, 60_000);
