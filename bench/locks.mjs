/**
 * Measures the median lock hand-over latency on three nodes, with sequential calls to the leader. A
 * hand-over follows an idle period, so the baseline INSERT is also measured after one.
 *
 *     npm run build && node bench/locks.mjs [--rounds 1000]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../dist/node/client.js';
import { startThree } from './support/cluster.mjs';

const at = process.argv.indexOf('--rounds');
const rounds = at < 0 ? 1000 : Number(process.argv[at + 1]);
/** Time for the second client to join the wait queue. */
const QUEUE_MS = 10;

const cluster = await startThree();
const [one, two] = [1, 2].map(() => connect(cluster.urls, { timeoutMs: 30_000 }));
await one.execute('CREATE TABLE t (a)');

const times = { insert: [], 'insert after a pause': [], 'free lock': [], 'next holder': [] };

async function measure(what, run) {
  const from = performance.now();
  const result = await run();
  times[what].push(performance.now() - from);
  return result;
}

for (let round = 0; round < rounds; round++) {
  await measure('insert', () => one.execute('INSERT INTO t VALUES (1)'));
  await sleep(QUEUE_MS);
  await measure('insert after a pause', () => one.execute('INSERT INTO t VALUES (1)'));
  const lock = await measure('free lock', () => one.lock('job'));
  const waiting = two.lock('job');
  await sleep(QUEUE_MS);
  const next = await measure('next holder', () => {
    void lock.release();
    return waiting;
  });
  await next.release();
}

for (const [what, list] of Object.entries(times)) {
  const median = list.sort((a, b) => a - b)[list.length >> 1];
  process.stdout.write(`${what.padEnd(20)} ${median.toFixed(2)} ms\n`);
}
await Promise.all([one.close(), two.close()]);
await cluster.end();
