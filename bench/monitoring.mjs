/**
 * Measures the overhead of request metrics on one in-memory node. The same calls run unmetered,
 * metered by the embedded client, and metered by an endpoint. The cost is the median difference
 * within a round. A full WebSocket request is timed for scale.
 * The last line compares an embedded point read with and without the statement totals.
 *
 *     npm run build && node bench/monitoring.mjs [--rounds 100]
 */
import { parseArgs } from 'node:util';
import { createEmbeddedClient } from '../dist/src/client/embedded.js';
import { connect, startNode } from '../dist/src/exports/index.js';
import { Monitor } from '../dist/src/node/metrics/monitor.js';
import { createNodePlatform } from '../dist/src/runtime/servers/platform.js';
import { median } from './support/closed-loop.mjs';

const CONCURRENCY = 64;
const CALLS_EACH = 32;
const WARM_ROUNDS = 10;
const STALE = { consistency: 'stale' };
const LOADS = {
  read: (db) => db.query('SELECT n FROM t WHERE id = ?', [1], STALE),
  write: (db) => db.execute('UPDATE t SET n = n + 1 WHERE id = ?', [1]),
};

async function nanoseconds(db, load) {
  const begun = performance.now();
  async function caller() {
    for (let i = 0; i < CALLS_EACH; i++) await load(db);
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, caller));
  return ((performance.now() - begun) * 1e6) / (CONCURRENCY * CALLS_EACH);
}

const { rounds } = parseArgs({ options: { rounds: { type: 'string', default: '100' } } }).values;
const node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'error' });
const platform = createNodePlatform();
const endpoint = new Monitor(platform.clock.monotonicMs).endpoint('stream');
const clients = {
  uncounted: createEmbeddedClient(node.service, { platform }),
  again: createEmbeddedClient(node.service, { platform }),
  embedded: node.client,
  endpoint: createEmbeddedClient(endpoint.enter(node.service, null), { platform }),
  webSocket: connect(node.url),
};
await node.client.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, n); INSERT INTO t VALUES (1, 0)');

for (const [name, load] of Object.entries(LOADS)) {
  const seen = [];
  for (let round = -WARM_ROUNDS; round < Number(rounds); round++) {
    const times = {};
    const order = Object.keys(clients)
      .map((way) => [Math.random(), way])
      .sort();
    for (const [, way] of order) times[way] = await nanoseconds(clients[way], load);
    if (round >= 0) seen.push(times);
  }
  function cost(way, whole) {
    const more = median(seen.map((times) => times[way] - times.uncounted));
    const of = median(seen.map((times) => times[whole]));
    return `${more.toFixed(0)} of ${of.toFixed(0)} ns (${((100 * more) / of).toFixed(1)} %)`;
  }
  process.stdout.write(
    `${name}: embedded ${cost('embedded', 'uncounted')}, WebSocket ${cost('endpoint', 'webSocket')}, noise ${cost('again', 'uncounted')}\n`,
  );
}

// The node caches its totals with each SQL string, so the two sides use different strings.
const { monitor } = node.service.inside.options;
const totals = monitor.statements;
const SIDES = [
  { statements: totals, sql: 'SELECT n AS a FROM t WHERE id = ?' },
  { statements: undefined, sql: 'SELECT n AS b FROM t WHERE id = ?' },
];
const pairs = [];
for (let round = -WARM_ROUNDS; round < 10 * Number(rounds); round++) {
  const pair = [];
  for (const side of round % 2 ? [0, 1] : [1, 0]) {
    const { statements, sql } = SIDES[side];
    monitor.statements = statements;
    pair[side] = await nanoseconds(node.client, (db) => db.query(sql, [1], STALE));
  }
  if (round >= 0) pairs.push(pair);
}
const added = median(pairs.map(([counted, uncounted]) => counted - uncounted));
const whole = median(pairs.map(([, uncounted]) => uncounted));
process.stdout.write(
  `statement totals: ${added.toFixed(0)} of ${whole.toFixed(0)} ns (${((100 * added) / whole).toFixed(1)} %)\n`,
);
await clients.webSocket.close();
await node.shutdown();
