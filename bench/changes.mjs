/**
 * Measures the write overhead of the change feed without listeners, alternating between a
 * three-node cluster with the feed and one without. Then measures a listener's catch-up speed and
 * the longest event-loop pause during large transactions.
 *
 *     npm run build && node bench/changes.mjs [--concurrency 64 --turns 40]
 *
 * With `--concurrency`, only writes are compared.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { startNode } from '../dist/node/index.js';
import { startNodes } from './support/cluster.mjs';

const INSERT = 'INSERT INTO t (ts, name) VALUES (?, ?)';
const options = { concurrency: { type: 'string' }, turns: { type: 'string', default: '40' } };
const { values: given } = parseArgs({ options });
const TURNS = Number(given.turns);
const TURN_MS = 120;

/** Starts a cluster whose leader, node 1, runs in this process. */
async function open(changeMs) {
  const folders = [];
  const cluster = await startNodes([1, 2, 3], { prepare: (folder) => folders.push(folder) });
  await cluster.kill(1);
  const nodes = Object.fromEntries(cluster.urls.map((url, i) => [i + 1, url]));
  const node = await startNode({ id: 1, nodes, dataDir: folders[0], log: 'error' });
  const db = node.client;
  await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, ts INTEGER, name TEXT)');
  await db.settings.set({ changeMs });
  if ((await db.status()).leader !== 1) await db.cluster.transfer(1);
  return { db, end: () => node.shutdown().finally(cluster.end) };
}

/** Writes per second. */
async function turn({ db }, concurrency, ms) {
  const from = performance.now();
  let writes = 0;
  async function loop() {
    while (performance.now() - from < ms)
      await db.execute(INSERT, [1_700_000_000, `Name ${writes++}`]);
  }
  await Promise.all(Array.from({ length: concurrency }, loop));
  return (writes * 1000) / (performance.now() - from);
}

async function compare(concurrency) {
  const rates = [0, 0];
  const ratios = [];
  for (let i = 0; i < TURNS; i++) {
    const pair = [];
    for (const side of [i % 2, 1 - (i % 2)]) {
      pair[side] = await turn(sides[side], concurrency, TURN_MS);
      rates[side] += pair[side] / TURNS;
    }
    ratios.push(pair[1] / pair[0]);
  }
  const [off, on] = rates.map(Math.round);
  const median = ratios.sort((a, b) => a - b)[TURNS >> 1];
  return {
    concurrency,
    off,
    on,
    'on / off': (on / off).toFixed(3),
    'median ratio': median.toFixed(3),
  };
}

async function watched(what, run) {
  const delays = monitorEventLoopDelay({ resolution: 1 });
  delays.enable();
  await sleep(5);
  const from = performance.now();
  await run();
  const ms = Math.round(performance.now() - from);
  await sleep(5);
  delays.disable();
  process.stdout.write(`${what}: ${ms} ms, longest pause ${Math.round(delays.max / 1e6)} ms\n`);
}

async function listenerAndPauses() {
  await watched('a listener reads 200,000 events', async () => {
    let left = 200_000;
    for await (const _ of sides[1].db.changes({ after: 0 })) if (--left === 0) break;
  });
  for (const rows of [10_000, 60_000, 600_000]) {
    for (const [i, { db }] of sides.entries()) {
      const update = () =>
        db.execute('UPDATE t SET ts = ts + 1 WHERE id <= ?', [rows], { slow: true });
      await watched(`UPDATE of ${rows} rows, feed ${i ? 'on' : 'off'}`, update);
    }
  }
}

const sides = [await open(0), await open(86_400_000)];
try {
  for (const side of sides) await turn(side, 64, 2000);
  const results = [];
  for (const concurrency of given.concurrency?.split(',') ?? [1, 16, 64, 256])
    results.push(await compare(Number(concurrency)));
  console.table(results);
  if (given.concurrency === undefined) await listenerAndPauses();
} finally {
  for (const side of sides) await side.end();
}
