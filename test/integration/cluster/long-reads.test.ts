/** Reads that take several seconds do not disturb a cluster. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { LOAD_PAUSE_MS } from '../../support/campaign.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

/** Longer than the stalls of a busy machine. */
const ELECTION_MS = 2500;
const DEADLINE_MS = 3 * ELECTION_MS;
const ENDLESS =
  'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c';

let folder: string;
let cluster: ProcessCluster;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quorlite-long-reads-'));
  const file = join(folder, 'quorlite.toml');
  writeFileSync(file, `[limits]\nreadDeadlineMs = ${DEADLINE_MS}\n`);
  cluster = await ProcessCluster.create(3, ['--config', file, '--election-ms', `${ELECTION_MS}`]);
  await cluster.start();
});
afterAll(async () => {
  await cluster.dispose();
  rmSync(folder, { recursive: true });
});

test('a long read causes no election and does not block writes', { timeout: 60_000 }, async () => {
  const client = patientClient(cluster.urls);
  // The leader may still change while the nodes start.
  await client.execute('CREATE TABLE t (n INTEGER PRIMARY KEY, x TEXT)');
  const leader = await eventually(() => cluster.leader());
  const reader = patientClient([leader.url]);
  try {
    const { term } = await client.cluster.status();
    let open = true;
    const reading = reader.queryRaw(ENDLESS, [], { consistency: 'stale' }).finally(() => {
      open = false;
    });
    reading.catch(() => {});
    let written = 0;
    let ticks = 0;
    while (open) {
      await client.execute('INSERT INTO t (x) VALUES (?)', ['written meanwhile']);
      written++;
      const { rows } = await reader.queryRaw('SELECT count(*) FROM t');
      expect(rows[0]![0]).toBeGreaterThanOrEqual(written);
      if (++ticks % 20 === 0) expect((await client.cluster.status()).leader).toBe(leader.id);
      await sleep(LOAD_PAUSE_MS);
    }
    await expect(reading).rejects.toMatchObject({ code: 'SQL_TIMEOUT' });
    const after = await client.cluster.status();
    expect([after.term, after.leader]).toEqual([term, leader.id]);
    expect(written).toBeGreaterThan(3);
  } finally {
    await Promise.all([client.close(), reader.close()]);
  }
});
