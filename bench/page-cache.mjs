/**
 * Measures the overhead of the disk-backed page cache when the database fits in it, relative to a
 * node with all pages in memory (`pageCacheBytes = 0`). The two nodes alternate in this process, so
 * the ratios hold on a busy machine even if the times do not.
 *
 *     npm run build && node bench/page-cache.mjs [--rounds 21]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNode } from '../dist/node/index.js';

const at = process.argv.indexOf('--rounds');
const rounds = at < 0 ? 21 : Number(process.argv[at + 1]);
const ROWS = 100_000;
const CALLS = 5000;
const directory = mkdtempSync(join(tmpdir(), 'quorlite-pages-'));

/** Starts a node with a table of a few thousand pages. */
async function open(name, limits) {
  const dataDir = join(directory, name);
  const node = await startNode({ dataDir, sync: 'os', log: 'error', limits });
  await node.client.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, name TEXT)');
  for (let first = 0; first < ROWS; first += 5000) {
    const many = Array.from({ length: 5000 }, (_, i) => [first + i, 'x'.repeat(100)]);
    await node.client.txn([{ sql: 'INSERT INTO t VALUES (?, 0, ?)', many }]);
  }
  return node;
}

const CALL = {
  'point read': ({ client }, id) => client.query('SELECT name FROM t WHERE id = ?', [id]),
  write: ({ client }, id) => client.execute('UPDATE t SET n = n + 1 WHERE id = ?', [id]),
};

/** CPU time per call, in µs. */
async function measure(node, call, round) {
  const before = process.cpuUsage();
  for (let i = 0; i < CALLS; i++) await call(node, (i * 7919 + round * 104_729) % ROWS);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / CALLS;
}

function median(values) {
  return values.toSorted((a, b) => a - b)[values.length >> 1];
}

try {
  const nodes = [await open('memory', { pageCacheBytes: 0 }), await open('cache', {})];
  for (const [name, call] of Object.entries(CALL)) {
    const times = [[], []];
    for (let round = 0; round < rounds; round++) {
      for (const [i, node] of nodes.entries()) times[i].push(await measure(node, call, round));
    }
    const ratios = times[1].map((time, i) => time / times[0][i]);
    const [memory, cache] = times.map((one) => median(one).toFixed(1));
    process.stdout.write(
      `${name}: ${median(ratios).toFixed(2)} times (CPU time ${cache} µs, all in memory ${memory} µs)\n`,
    );
  }
  for (const node of nodes) await node.shutdown();
} finally {
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
}
