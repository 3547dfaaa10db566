/**
 * Compares interactive transactions (four statements and a commit) with an INSERT, on three durable
 * nodes. The goal is at most twice the INSERT's latency, embedded in the leader at concurrency 1.
 * Prints medians of alternating rounds.
 *
 *     npm run build && node bench/transactions.mjs [--ms 1000] [--rounds 5] [--warm 5000]
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { connect, startNode } from '../dist/node/index.js';
import { closedLoop, median } from './support/closed-loop.mjs';
import { startNodes } from './support/cluster.mjs';

const { values } = parseArgs({
  options: {
    ms: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '5' },
    warm: { type: 'string', default: '5000' },
  },
});

const LOADS = {
  insert: (db) => db.execute('INSERT INTO orders (customer, total) VALUES (?, ?)', [1, 5]),
  immediate: (db) => order(db, 'immediate'),
  deferred: (db) => order(db, 'deferred'),
};

async function order(db, mode) {
  const tx = await db.begin({ mode });
  const price = await tx.queryValue('SELECT price FROM products WHERE id = ?', [1]);
  const insert = 'INSERT INTO orders (customer, total) VALUES (?, ?) RETURNING id';
  const id = await tx.queryValue(insert, [1, price]);
  await tx.execute('INSERT INTO items (order_id, product) VALUES (?, ?)', [id, 1]);
  await tx.execute('UPDATE products SET sold = sold + 1 WHERE id = ?', [1]);
  await tx.commit();
}

/** V8 optimizes each load only after a few thousand calls. */
async function warmUp(db) {
  for (const load of Object.values(LOADS)) {
    let left = Number(values.warm);
    await closedLoop(
      4,
      () => load(db),
      () => left-- > 0,
    );
  }
}

async function compare(where, db, concurrency) {
  const seen = { insert: [], immediate: [], deferred: [] };
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [name, load] of Object.entries(LOADS)) {
      const until = performance.now() + Number(values.ms);
      const result = await closedLoop(
        concurrency,
        () => load(db),
        (now) => now < until,
      );
      seen[name].push(result);
    }
  }
  const of = (name, field) => median(seen[name].map((result) => result[field]));
  for (const name of Object.keys(LOADS)) {
    const ratio = (of(name, 'p50') / of('insert', 'p50')).toFixed(2);
    const figures = `${of(name, 'rate').toFixed(0).padStart(6)}/s  p50 ${of(name, 'p50').toFixed(2)} ms`;
    process.stdout.write(
      `${`${where} c=${concurrency} ${name}`.padEnd(28)}${figures}  ${ratio}×\n`,
    );
  }
}

/** Prints the leader's longest event-loop pause during statements that take about a second. */
async function longStatements(db, leader) {
  const rows = 'WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2000000)';
  await cluster.longestPause(leader);
  const tx = await db.begin();
  await tx.query(`${rows} SELECT sum(i) FROM n`);
  await tx.execute(`${rows} INSERT INTO items SELECT i, 1 FROM n WHERE i % 10 = 0`);
  await tx.commit();
  const pause = await cluster.longestPause(leader);
  process.stdout.write(`long statements: longest pause of the leader ${pause.toFixed(0)} ms\n`);
}

const cluster = await startNodes([1, 2, 3], { embedded: 1, watched: true });
const nodes = Object.fromEntries(cluster.urls.map((url, i) => [i + 1, url]));
const node = await startNode({
  id: 1,
  nodes,
  dataDir: join(cluster.folder, 'node-1'),
  log: 'warn',
});
const remote = connect(cluster.urls, { timeoutMs: 30_000 });
try {
  await node.client.ready({ timeoutMs: 30_000 });
  await node.client.batch(`
    CREATE TABLE products (id INTEGER PRIMARY KEY, price, sold); INSERT INTO products VALUES (1, 5, 0);
    CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT, customer, total);
    CREATE TABLE items (order_id, product)`);
  await node.client.cluster.transfer(1);
  await warmUp(node.client);
  for (const concurrency of [16, 1]) await compare('embedded', node.client, concurrency);
  await node.client.cluster.transfer(2);
  await warmUp(remote);
  for (const concurrency of [16, 1]) await compare('remote', remote, concurrency);
  await longStatements(remote, 2);
} finally {
  await remote.close();
  await node.shutdown();
  await cluster.end();
}
