/**
 * The latency of a second token while a restricted read token runs the scenarios of `test/integration/overload` against the same
 * node, which has the default limits. The second token sends a request every 5 ms whether or not the previous one has
 * returned, so a pause of the node counts for every request that it delays. As a control for CPU contention, the greedy
 * client also runs against another node.
 *
 *     npm run build && node bench/overload.mjs [--seconds 20] [--rounds 3] [--only PATTERN]
 *
 * `--only` selects scenarios by name.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { DEFAULT_LIMITS } from '../dist/src/config/limits.js';
import { ROWS, TABLE } from '../test/integration/overload/payloads.mjs';
import { median } from './support/closed-loop.mjs';
import { startNodes } from './support/cluster.mjs';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '20' },
    rounds: { type: 'string', default: '3' },
    only: { type: 'string' },
  },
});
const SECRET = 'the-secret-of-this-bench';
const INTERVAL_MS = 5;
const GREEDY_CLIENT = new URL('../test/integration/overload/greedy-client.mjs', import.meta.url);

async function startNode() {
  const { urls, end } = await startNodes([1], { more: ['--secret-api', SECRET] });
  const admin = connect(urls, { token: SECRET, timeoutMs: 30_000 });
  await admin.batch(`CREATE TABLE other (a); CREATE TABLE ${TABLE} (a);
    INSERT INTO ${TABLE} WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${ROWS}) SELECT i FROM n`);
  return { url: urls[0], admin, end };
}

/** Runs the scenarios in a loop, and returns a function that stops them and revokes their token. */
async function startGreedyClient({ url, admin }, seed) {
  const limits = { rows: 1000, bytes: 2 ** 20, timeMs: 100, concurrency: 2 };
  const name = `greedy-${seed}`;
  const { token } = await admin.tokens.create(name, { rights: ['read'], tables: [TABLE], limits });
  const bodyBytes = DEFAULT_LIMITS.maxBodyBytes;
  const job = { url, token, seed, bodyBytes, lanes: 1, only: values.only };
  const child = fork(GREEDY_CLIENT, [JSON.stringify(job)]);
  child.on('message', (message) => typeof message === 'string' && child.send('start', () => {}));
  await once(child, 'message');
  return async () => {
    child.kill('SIGKILL');
    await admin.tokens.revoke(name);
  };
}

/** Alternates between point reads and inserts. */
async function measure(db, seconds) {
  const latencies = { read: [], write: [] };
  const pending = [];
  let failed = 0;
  for (const until = performance.now() + seconds * 1000; performance.now() < until;) {
    const kind = pending.length % 2 === 0 ? 'read' : 'write';
    const from = performance.now();
    const call =
      kind === 'read'
        ? db.query('SELECT a FROM other WHERE rowid = ?', [1])
        : db.execute('INSERT INTO other VALUES (?)', [1]);
    const record = () => latencies[kind].push(performance.now() - from);
    pending.push(call.then(record, () => failed++));
    await sleep(INTERVAL_MS);
  }
  await Promise.all(pending);
  const percentile = (kind, part) =>
    Float64Array.from(latencies[kind]).sort()[Math.floor((latencies[kind].length - 1) * part)];
  return {
    'read p50': percentile('read', 0.5),
    'read p99': percentile('read', 0.99),
    'write p50': percentile('write', 0.5),
    'write p99': percentile('write', 0.99),
    longest: Math.max(percentile('read', 1), percentile('write', 1)),
    failed,
  };
}

const [node, otherNode] = [await startNode(), await startNode()];
try {
  const grant = { rights: ['write'], tables: ['other'] };
  const db = connect(
    node.url,
    await node.admin.tokens.create('modest', grant).then(({ token }) => ({ token })),
  );
  await measure(db, 3);
  const targets = { undisturbed: null, 'greedy on another node': otherNode, greedy: node };
  const runs = Object.fromEntries(Object.keys(targets).map((name) => [name, []]));
  for (let round = 1; round <= Number(values.rounds); round++) {
    for (const [name, target] of Object.entries(targets)) {
      const stop = target && (await startGreedyClient(target, round));
      runs[name].push(await measure(db, Number(values.seconds)));
      await stop?.();
    }
  }
  const middle = (name, figure) => median(runs[name].map((run) => run[figure]));
  for (const name of Object.keys(targets)) {
    const figures = ['read p50', 'read p99', 'write p50', 'write p99', 'longest'].map((figure) => {
      const ratio = middle(name, figure) / middle('undisturbed', figure);
      return `${figure} ${middle(name, figure).toFixed(2)} ms (×${ratio.toFixed(1)})`;
    });
    const failed = runs[name].reduce((sum, run) => sum + run.failed, 0);
    process.stdout.write(`${name.padEnd(23)} ${figures.join(', ')}, ${failed} failed\n`);
  }
  await db.close();
} finally {
  for (const { admin, end } of [node, otherNode]) await admin.close().then(end);
}
