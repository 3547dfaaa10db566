/**
 * Measures how a long SQL script affects concurrent writers on three nodes. One client sends the
 * script while one client per node writes single rows. Reports write latency before and during the
 * script, leader changes and reconnections.
 *
 *     npm run build && node bench/long-sql-contention.mjs [--statements 3000] [--json]
 */
import { subscribe } from 'node:diagnostics_channel';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../dist/node/client.js';
import { startThree } from './support/cluster.mjs';

const at = process.argv.indexOf('--statements');
const count = at < 0 ? 3000 : Number(process.argv[at + 1]);
/** Writes per client before the script is sent. */
const QUIET_WRITES = 300;
const PAUSE_MS = 2;

/** Connections opened by this process. */
let dialled = 0;
subscribe('net.client.socket', () => dialled++);

const insert = (i) => `INSERT INTO t (name) VALUES ('name ${i}')`;
const names = (i) => `('name ${i}')`;
const list = (make) => Array.from({ length: count }, (_, i) => make(i));

const LOADS = {
  'batch, atomic': (db) => db.batch(list(insert).join(';\n'), { slow: true }),
  'batch, non-atomic': (db) => db.batch(list(insert).join(';\n'), { slow: true, atomic: false }),
  'one statement': (db) => db.execute(`INSERT INTO t (name) VALUES ${list(names).join()}`),
};

/** Appends the latency of each write to `waits`, in ms. */
async function writeConcurrently(url, waits, isOver) {
  const db = connect([url], { timeoutMs: 30_000 });
  while (!isOver()) {
    const begun = performance.now();
    await db.execute("INSERT INTO t (name) VALUES ('beside')");
    waits.push(performance.now() - begun);
    await sleep(PAUSE_MS);
  }
  await db.close();
}

function summary(waits) {
  const sorted = waits.sort((a, b) => a - b);
  return { median: Math.round(sorted[sorted.length >> 1]), longest: Math.round(sorted.at(-1)) };
}

async function measure(cluster, db, name, send) {
  const waits = [];
  let isOver = false;
  const writers = cluster.urls.map((url) => writeConcurrently(url, waits, () => isOver));
  while (waits.length < QUIET_WRITES * writers.length) await sleep(PAUSE_MS);
  const quiet = summary(waits.splice(0));
  const { term } = await db.cluster.status();
  const dialledBefore = dialled;
  const begun = performance.now();
  await send(db);
  const ms = Math.round(performance.now() - begun);
  while (waits.length === 0) await sleep(PAUSE_MS);
  const reconnections = dialled - dialledBefore;
  isOver = true;
  await Promise.all(writers);
  const during = summary(waits);
  return {
    name,
    'script, ms': ms,
    'writes before, median': quiet.median,
    'before, longest': quiet.longest,
    'during, median': during.median,
    'during, longest': during.longest,
    reconnections,
    'leader changed': (await db.cluster.status()).term !== term,
  };
}

const cluster = await startThree();
try {
  const db = connect(cluster.urls, { timeoutMs: 60_000 });
  await db.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT NOT NULL)');
  const results = [];
  for (const [name, send] of Object.entries(LOADS)) {
    // Warm up the JIT compiler.
    await send(db);
    results.push(await measure(cluster, db, name, send));
  }
  if (process.argv.includes('--json')) process.stdout.write(`${JSON.stringify(results)}\n`);
  else console.table(results);
  await db.close();
} finally {
  await cluster.end();
}
