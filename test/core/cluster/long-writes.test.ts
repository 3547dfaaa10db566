/** Tests that a node keeps serving while it applies a long script. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type QuorliteError, startNode } from '../../../src/exports/index.ts';

const STALE = { consistency: 'stale' } as const;
const rows = (count: number): string => 'INSERT INTO t (a) VALUES (1);'.repeat(count);

let dataDir: string;
let node: Awaited<ReturnType<typeof startNode>>;
beforeEach(async () => {
  dataDir = mkdtempSync(join(tmpdir(), 'quorlite-long-'));
  node = await startNode({ dataDir, log: 'silent', listen: false });
  await node.client.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, a)');
});
afterEach(async () => {
  await node.shutdown();
  rmSync(dataDir, { recursive: true, force: true });
});

test('reads see the state before a long write, and a checkpoint waits for it', async () => {
  const { client } = node;
  let written = false;
  const write = client.batch(rows(5000), { slow: true }).then(() => {
    written = true;
  });
  const counts: unknown[] = [];
  let checkpoint: Promise<unknown> | null = null;
  while (!written) {
    const { n } = (await client.queryOne('SELECT count(*) AS n FROM t', [], STALE)) as {
      n: number;
    };
    counts.push(n);
    if (counts.length === 3) checkpoint ??= client.snapshot();
    await turn();
  }
  await write;
  await checkpoint;
  expect(counts.filter((n) => n === 0).length).toBeGreaterThan(3);
  expect(counts.filter((n) => n !== 0 && n !== 5000)).toEqual([]);
  expect(await client.queryOne('SELECT count(*) AS n FROM t')).toEqual({ n: 5000 });
}, 60_000);

test('a node that stops during a long write reports a correct outcome, and the write is atomic after a restart', async () => {
  const write = node.client.batch(rows(20_000), { slow: true }).then(
    () => 'applied',
    ({ outcome }: QuorliteError) => outcome,
  );
  await turn();
  await node.shutdown();
  expect(['applied', 'unknown']).toContain(await write);
  node = await startNode({ dataDir, log: 'silent', listen: false });
  expect([0, 20_000]).toContain(
    ((await node.client.queryOne('SELECT count(*) AS n FROM t')) as { n: number }).n,
  );
}, 60_000);
