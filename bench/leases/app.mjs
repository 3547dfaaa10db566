/** An application with an embedded node, which runs the loads that `leases.mjs` sends it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from '../../dist/node/index.js';
import { closedLoop } from '../support/closed-loop.mjs';

const ROWS = 10_000;
const { client: db } = await startNode(JSON.parse(process.argv[2]));
const insert = () => db.execute('INSERT INTO t (v) VALUES (?)', ['row']);

function percentiles(times) {
  const sorted = Float64Array.from(times).sort();
  const [p50, p99] = [0.5, 0.99].map((part) => sorted[Math.floor(sorted.length * part)]);
  return { p50, p99 };
}

const LOADS = {
  async create() {
    await db.batch(`CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT);
      WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})
      INSERT INTO t SELECT i, 'row' FROM n`);
    if ((await db.status()).leader !== 1) await db.cluster.transfer(1);
  },
  configure: (settings) => db.settings.set(settings),
  /** Each burst is like the statements of one web request. The two kinds of reads take turns at going first. */
  async read({ ms, pauseMs, burst = 10 }) {
    const times = { linearizable: [], stale: [] };
    const order = Object.keys(times);
    for (const until = performance.now() + ms; performance.now() < until; await sleep(pauseMs)) {
      for (const consistency of order.reverse()) {
        for (let i = 0; i < burst; i++) {
          const id = 1 + Math.floor(Math.random() * ROWS);
          const from = performance.now();
          await db.query('SELECT v FROM t WHERE id = ?', [id], { consistency });
          times[consistency].push(performance.now() - from);
        }
      }
    }
    return { linearizable: percentiles(times.linearizable), stale: percentiles(times.stale) };
  },
  /** Starts a write every `pauseMs`, unless the previous one is still running. Returns their latencies. */
  async trickle({ ms, pauseMs }) {
    const latencies = [];
    for (const until = performance.now() + ms; performance.now() < until;) {
      const from = performance.now();
      await insert();
      latencies.push(performance.now() - from);
      await sleep(Math.max(0, pauseMs - latencies.at(-1)));
    }
    return latencies;
  },
  insert({ ms, concurrency }) {
    const until = performance.now() + ms;
    return closedLoop(concurrency, insert, (now) => now < until);
  },
};

await db.ready({ timeoutMs: 60_000 });
process.on('disconnect', () => process.exit(0));
process.on('message', async ({ number, load, options }) =>
  process.send({ number, result: await LOADS[load](options) }),
);
process.send('ready');
