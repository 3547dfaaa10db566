/**
 * Measures live query latency, the write overhead of live queries, and the query cache, on three
 * nodes and on an embedded node. Latency counts from the write's acknowledgement. Exits with 1 if
 * the median for 20 rows exceeds 2 ms.
 *
 *     npm run build && node bench/live.mjs
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { connect, startNode } from '../dist/node/index.js';
import { startThree } from './support/cluster.mjs';

const GOAL_MS = 2;
const SECONDS = 2;
const SCHEMA = `CREATE TABLE t (id INTEGER PRIMARY KEY, n, text); CREATE TABLE other (n);
  WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 10000) INSERT INTO t SELECT i, 0, hex(randomblob(20)) FROM n`;
const UPDATE = 'UPDATE t SET n = n + 1 WHERE id = 7';

const report = (what, figures) => process.stdout.write(`${what.padEnd(52)} ${figures}\n`);
const percentile = (times, share) =>
  times.toSorted((a, b) => a - b)[Math.floor(times.length * share)];

async function measureLatency(where, writer, subscriber, rows = 20, rounds = 600) {
  const live = subscriber.live('SELECT * FROM t LIMIT ?', [rows], { key: 'id' });
  await live.next();
  const [writes, delays] = [[], []];
  for (let round = -rounds / 3; round < rounds; round++) {
    const notified = live.next().then(() => performance.now());
    await sleep(rows > 20 ? 40 : 1);
    const sent = performance.now();
    await writer.execute(UPDATE);
    const written = performance.now();
    const delay = (await notified) - written;
    if (round < 0) continue;
    writes.push(written - sent);
    delays.push(delay);
  }
  await live.return();
  const [write, median, p99] = [
    percentile(writes, 0.5),
    percentile(delays, 0.5),
    percentile(delays, 0.99),
  ];
  report(
    `latency, ${rows} rows, ${where}`,
    `${median.toFixed(2)} ms, p99 ${p99.toFixed(2)} (the write: ${write.toFixed(2)})`,
  );
  if (rows === 20 && median > GOAL_MS) process.exitCode = 1;
}

async function rate(run, concurrency) {
  let calls = 0;
  const from = performance.now();
  const work = async () => {
    for (; performance.now() < from + SECONDS * 1000; calls++) await run();
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  return Math.round((calls / (performance.now() - from)) * 1000);
}

/** Measures writes while 1,000 subscribers follow `different` distinct queries. */
async function measureWrites(what, sql, different) {
  const alone = await rate(() => db.execute(sql), 16);
  const workerData = { url: cluster.urls[leader - 1], different };
  const subscribers = new Worker(new URL('live/subscribers.mjs', import.meta.url), { workerData });
  await once(subscribers, 'message');
  await cluster.longestPause(leader);
  const writes = await rate(() => db.execute(sql), 16);
  const pause = await cluster.longestPause(leader);
  subscribers.postMessage('count');
  const [results] = await once(subscribers, 'message');
  report(
    what,
    `${writes} writes/s, ${(writes / alone).toFixed(2)} of baseline; ${results / SECONDS} results/s; longest pause ${Math.round(pause)} ms`,
  );
  await subscribers.terminate();
}

async function cached(what, sql) {
  const rates = [];
  for (const options of [{}, { cache: true }, { cache: true, consistency: { maxLagMs: 1000 } }]) {
    rates.push(await rate(() => db.query(sql, [], options), 1));
  }
  report(`reads/s of ${what}: plain, cached, maxLagMs`, rates.join(', '));
}

function at(id) {
  opened.push(connect(cluster.urls[id - 1], { followLeader: false }));
  return opened.at(-1);
}

const cluster = await startThree(true);
const db = connect(cluster.urls, { timeoutMs: 60_000 });
const opened = [db];
let leader;
try {
  const node = await startNode({ storage: 'memory', log: 'error' });
  for (const client of [db, node.client]) await client.batch(SCHEMA);
  ({ leader } = await db.status());
  await measureLatency('embedded in a single node', node.client, node.client);
  await node.shutdown();
  await measureLatency('remote at the leader', db, at(leader));
  await measureLatency('remote at a follower', db, at((leader % 3) + 1));
  await measureLatency('remote at the leader', db, at(leader), 10_000, 30);
  await rate(() => db.execute('INSERT INTO other VALUES (1)'), 16);
  await measureWrites('1,000 queries of another table', 'INSERT INTO other VALUES (1)', 1000);
  await measureWrites('1,000 subscribers of one query that changes', UPDATE, 1);
  await measureWrites('1,000 queries that all change', UPDATE, 1000);
  await cached('a report', 'SELECT substr(text, 1, 1), count(*) FROM t GROUP BY 1');
  await cached('one row', 'SELECT * FROM t WHERE id = 7');
} finally {
  await Promise.all(opened.map((client) => client.close()));
  await cluster.end();
}
