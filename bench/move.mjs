/**
 * Moves a database between two clusters while it takes writes, and measures for how long they pause. The writer updates
 * random rows, and switches to the target when it gets MOVED. `--cache-mib` adds module data.
 *
 *     npm run build && node bench/move.mjs [--mib 1024] [--rate 100] [--nodes 3] [--cache-mib 0]
 *
 * Requires disk space of about three times the database size for each node of both clusters.
 */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { connect } from 'quorlite';
import { MAIN, startNodes } from './support/cluster.mjs';
import { record } from './support/record.mjs';

const ROWS_PER_MIB = 1024;
/** One MiB, in rows that fill a page to 98%. */
const FILL = `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS_PER_MIB})
  INSERT INTO t (v) SELECT randomblob(990) FROM n`;
const WRITE = 'UPDATE t SET writes = writes + 1 WHERE id = ?';
const RETRY_MS = 100;
/** The writes that wait for the target would each be logged as slow. */
const QUIET = { more: ['--slow-query-ms', '600000'] };

const { values } = parseArgs({
  options: {
    mib: { type: 'string', default: '1024' },
    rate: { type: 'string', default: '100' },
    nodes: { type: 'string', default: '3' },
    'cache-mib': { type: 'string', default: '0' },
  },
});
const [mib, rate, cacheMib] = [values.mib, values.rate, values['cache-mib']].map(Number);
const ids = Array.from({ length: Number(values.nodes) }, (_, at) => at + 1);
const clusters = [await startNodes(ids, QUIET), await startNodes(ids, QUIET)];
const clients = clusters.map(({ urls }) => connect(urls, { timeoutMs: 120_000 }));
const [source, target] = clients.map((client) => client.database('tenant'));

async function fill() {
  await Promise.all(clients.map((client) => client.ready()));
  const maxPageCount = 2 * 256 * mib;
  for (const { settings } of clients)
    if ((await settings.get()).maxPageCount < maxPageCount) await settings.set({ maxPageCount });
  await clients[0].databases.create('tenant');
  await source.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, writes DEFAULT 0, v)');
  for (let left = mib; left > 0; left--) await source.execute(FILL);
  const value = 'x'.repeat(1000);
  for (let at = 0; at < cacheMib; at++) {
    const keys = Array.from({ length: 1024 }, (_, n) => `${at}.${n}`);
    await Promise.all(keys.map((key) => source.cache('entries').set(key, value)));
  }
}

let current = source;
let [lastAt, longestGapMs, acknowledged] = [0, 0, 0];

async function write() {
  const id = 1 + Math.floor(Math.random() * mib * ROWS_PER_MIB);
  for (;;) {
    try {
      await current.execute(WRITE, [id]);
      break;
    } catch (error) {
      if (error.outcome !== 'not-applied') throw error;
      if (error.code === 'MOVED') current = target;
      else if (error.retryable) await sleep(RETRY_MS);
      else throw error;
    }
  }
  const now = performance.now();
  longestGapMs = Math.max(longestGapMs, now - lastAt);
  lastAt = now;
  acknowledged++;
}

try {
  await fill();
  const writes = [];
  const startedAt = performance.now();
  lastAt = startedAt;
  const timer = setInterval(() => {
    while (writes.length < ((performance.now() - startedAt) * rate) / 1000) writes.push(write());
  }, 5);
  const [from, to] = clusters.map(({ urls }) => urls);
  const args = [MAIN, 'databases', 'move', 'tenant', '--json', '--to', to.join(), ...from];
  const { stdout } = await promisify(execFile)(process.execPath, args).finally(async () => {
    await sleep(200);
    clearInterval(timer);
  });
  const seconds = (performance.now() - startedAt) / 1000;
  await Promise.all(writes);
  const stored = await target.queryValue('SELECT sum(writes) FROM t');
  if (stored !== acknowledged) throw new Error(`${acknowledged} writes, but ${stored} arrived`);
  const { sentBytes, pausedMs } = JSON.parse(stdout);
  record('move', { seconds, longestGapMs });
  console.table({
    'database, MiB': mib,
    'sent, MiB': Math.round(sentBytes / 2 ** 20),
    'duration, s': Number(seconds.toFixed(1)),
    'writes, each stored once': acknowledged,
    'pause as the command reports it, ms': pausedMs,
    'longest time without an acknowledged write, ms': Math.round(longestGapMs),
  });
} finally {
  await Promise.all(clients.map((client) => client.close()));
  await Promise.all(clusters.map((cluster) => cluster.end()));
}
