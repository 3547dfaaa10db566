/**
 * Compares Hrana with the native HTTP API, using `wrk` against the leader of three nodes in
 * alternating rounds. The goal is a ratio of at least 1. Then measures the event-loop pause caused
 * by one very large batch.
 *
 *     npm run build && node bench/hrana.mjs [--rounds 5] [--seconds 2] [--connections 64]
 *       [--huge 100000]
 */
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { post, requireWrk, wrk } from './peers/wrk.mjs';
import { median } from './support/closed-loop.mjs';
import { startThree } from './support/cluster.mjs';

const DEFAULTS = { rounds: '5', seconds: '2', connections: '64', huge: '100000' };
const { values } = parseArgs({
  options: Object.fromEntries(
    Object.entries(DEFAULTS).map(([name, value]) => [name, { type: 'string', default: value }]),
  ),
});
const READ = { sql: 'SELECT id, name, n FROM t WHERE id = ?', params: [1] };
const INSERT = { sql: 'INSERT INTO t (name, n) VALUES (?, ?)', params: ['a name', 42] };

function stmtOf({ sql, params = [] }) {
  const args = params.map((value) => ({
    type: typeof value === 'string' ? 'text' : 'integer',
    value: String(value),
  }));
  return { sql, args };
}

/** Wraps the statements in a transaction, as `@libsql/client` does. */
function batchOf(statements) {
  const steps = [{ sql: 'BEGIN IMMEDIATE' }, ...statements, { sql: 'COMMIT' }].map((one, i) => ({
    condition: i === 0 ? null : { type: 'ok', step: i - 1 },
    stmt: stmtOf(one),
  }));
  const condition = { type: 'not', cond: { type: 'ok', step: steps.length - 1 } };
  return { type: 'batch', batch: { steps: [...steps, { condition, stmt: { sql: 'ROLLBACK' } }] } };
}

function pipelineOf(url, request) {
  return { url: `${url}/v2/pipeline`, body: { requests: [request, { type: 'close' }] } };
}

async function compare(load, own, hrana) {
  const measure = wrk({ own, hrana });
  const rates = { own: [], hrana: [] };
  // The first round warms up.
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const api of round % 2 === 0 ? ['own', 'hrana'] : ['hrana', 'own']) {
      const { rate } = await measure(api, Number(values.connections), 1000 * values.seconds);
      if (round > 0) rates[api].push(rate);
    }
  }
  const [ours, theirs] = [rates.own, rates.hrana].map((list) => Math.round(median(list)));
  console.log(`${load}: /v1 ${ours}/s, Hrana ${theirs}/s, ratio ${(theirs / ours).toFixed(2)}`);
}

requireWrk();
const cluster = await startThree(true);
const db = connect(cluster.urls, { timeoutMs: 60_000 });
try {
  await db.batch(
    "CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, n INTEGER); INSERT INTO t VALUES (1, 'a name', 42)",
  );
  const { leader, leaderUrl: url } = await db.cluster.status();
  const four = Array(4).fill(INSERT);
  for (const [load, path, body, request] of [
    ['read of one row', 'query', READ, { type: 'execute', stmt: stmtOf(READ) }],
    ['INSERT', 'execute', INSERT, { type: 'execute', stmt: stmtOf(INSERT) }],
    ['batch of four', 'txn', { statements: four }, batchOf(four)],
  ]) {
    await compare(load, { url: `${url}/v1/${path}`, body }, pipelineOf(url, request));
  }
  const huge = pipelineOf(url, batchOf(Array(Number(values.huge)).fill(INSERT)));
  await cluster.longestPause(leader);
  const started = performance.now();
  const { text } = await post(huge);
  if (text.includes('"message"'))
    throw new Error(text.slice(text.indexOf('"message"')).slice(0, 300));
  const [ms, pause] = [performance.now() - started, await cluster.longestPause(leader)].map(
    Math.round,
  );
  console.log(`batch of ${values.huge}: ${ms} ms, longest event-loop pause ${pause} ms`);
} finally {
  await db.close();
  await cluster.end();
}
