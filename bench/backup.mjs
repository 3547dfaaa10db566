/**
 * Measures the cost of encrypted backups for writes, using the client embedded in the leader of
 * three nodes. `continuous` alternates between a cluster with backups and one without. `copy`
 * reports the latency of 5,000 writes/s before, during and after a full backup.
 *
 *     npm run build && node bench/backup.mjs [--only continuous|copy] [--megabytes 1000]
 *       [--turns 60] [--to s3://…]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { startNode } from '../dist/node/index.js';
import { startNodes } from './support/cluster.mjs';

const INSERT = 'INSERT INTO t (ts, name) VALUES (?, ?)';
/** Inserts 4 MB that compress to a third. */
const FILL = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4000)
  INSERT INTO filler SELECT hex(randomblob(250)) || printf('%500s', i) FROM n`;
const WRITES_PER_MS = 5;
const TURN_MS = 170;

const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-backups-'));
const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    megabytes: { type: 'string', default: '1000' },
    turns: { type: 'string', default: '60' },
    to: { type: 'string', default: folder },
  },
});
const publicKey = await identityToRecipient(await generateX25519Identity());
const opened = [];

/** A cluster does not bootstrap in a path that has backups. */
function newPath() {
  return values.to.replace(/\/?(\?|$)/, `/${Date.now()}$1`);
}

/** Starts a cluster whose leader, node 1, runs in this process. */
async function open(backup) {
  const more = backup ? ['--backup', `${backup.to},publicKey=${publicKey}`] : [];
  const cluster = await startNodes([1, 2, 3], { embedded: 1, more });
  const nodes = Object.fromEntries(cluster.urls.map((url, i) => [i + 1, url]));
  const dataDir = join(cluster.folder, 'node-1');
  const node = await startNode({ id: 1, nodes, dataDir, backup, log: 'error' });
  opened.push(() => node.shutdown().finally(cluster.end));
  const db = node.client;
  await db.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, ts, name); CREATE TABLE filler (text)');
  if ((await db.status()).leader !== 1) await db.cluster.transfer(1);
  return db;
}

/**
 * Writes for `ms`. With `ships`, also waits for the log upload, so that its cost is not charged to
 * the other cluster.
 */
async function turn(db, concurrency, ms, ships) {
  const from = performance.now();
  let writes = 0;
  let isOver = false;
  async function loop() {
    while (!isOver) await db.execute(INSERT, [Date.now(), `Name ${writes++}`]);
  }
  const loops = Array.from({ length: concurrency }, loop);
  await sleep(ms);
  if (ships) await db.backups.flush();
  isOver = true;
  await Promise.all(loops);
  return { writes, ms: performance.now() - from };
}

/** Uploads the log once per second of writing, which matches the default interval. */
async function compare(sides, concurrency) {
  const sums = sides.map(() => ({ writes: 0, ms: 0 }));
  for (let i = 1; i <= Number(values.turns); i++) {
    for (const side of i % 2 ? [0, 1] : [1, 0]) {
      const ships = side === 1 && i % Math.round(1000 / TURN_MS) === 0;
      const { writes, ms } = await turn(sides[side], concurrency, TURN_MS, ships);
      sums[side].writes += writes;
      sums[side].ms += ms;
    }
  }
  const [off, on] = sums.map(({ writes, ms }) => Math.round((writes * 1000) / ms));
  return { concurrency, off, on, 'on / off': (on / off).toFixed(3) };
}

async function continuous() {
  const sides = [await open(), await open({ to: newPath(), publicKey, interval: '1h' })];
  for (let i = 0; i < 8; i++) await turn(sides[i % 2], 64, 500, i % 2 === 1);
  console.table([await compare(sides, 1), await compare(sides, 64)]);
}

/** Writes at a fixed rate until `work` settles. Latency counts from a write's scheduled time. */
async function latencyDuring(db, work) {
  const delays = monitorEventLoopDelay({ resolution: 1 });
  const from = performance.now();
  const times = [];
  let sent = 0;
  const timer = setInterval(() => {
    while (from + sent / WRITES_PER_MS <= performance.now()) {
      const due = from + sent++ / WRITES_PER_MS;
      void db
        .execute(INSERT, [Date.now(), `Name ${sent}`])
        .then(() => times.push(performance.now() - due));
    }
  }, 1);
  delays.enable();
  await work.finally(() => clearInterval(timer));
  delays.disable();
  while (times.length < sent) await sleep(1);
  const sorted = Float64Array.from(times).sort();
  const [p50, p99] = [0.5, 0.99].map((share) =>
    Number(sorted[Math.floor(sent * share)].toFixed(2)),
  );
  return {
    ms: Math.round(sent / WRITES_PER_MS),
    p50,
    p99,
    'longest pause': Math.round(delays.max / 1e6),
  };
}

async function copy() {
  const db = await open({ to: newPath(), publicKey });
  const megabytes = Number(values.megabytes);
  for (let filled = 0; filled < megabytes; filled += 4)
    await db.execute(FILL, [], { timeoutMs: 60_000 });
  await db.snapshot({ timeoutMs: 600_000 });
  // Wait for checkpoint merging (which needs a pause in writes), the first full backup and JIT
  // warm-up.
  const ms = Math.max(8000, 30 * megabytes);
  await sleep(ms);
  while ((await db.status()).backup.copying) await sleep(500);
  await latencyDuring(db, sleep(8000));
  const before = await latencyDuring(db, sleep(ms));
  const during = await latencyDuring(db, db.backups.create());
  const after = await latencyDuring(db, sleep(ms));
  console.table({ before, during, after });
  const ratio = during.p99 / Math.min(before.p99, after.p99);
  process.stdout.write(
    `p99 during a full backup of ${megabytes} MB: ${ratio.toFixed(2)} times the lower p99 before or after\n`,
  );
}

async function close() {
  for (const end of opened.splice(0)) await end();
}

try {
  if (values.only !== 'copy') await continuous().finally(close);
  if (values.only !== 'continuous') await copy().finally(close);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
