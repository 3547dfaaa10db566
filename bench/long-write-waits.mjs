/**
 * Runs long writes on a table of a million rows, while a client of each node reads and another one writes. Reports the
 * longest wait of a read, and that of a write as a multiple of the same statement's time on a single node.
 *
 *     npm run build && node bench/long-write-waits.mjs [--rows 1000000] [--nodes 3] [--rounds 3]
 *
 * All nodes run a long write at the same time, so each of them needs a core of its own.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { startNodes } from './support/cluster.mjs';

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '1000000' },
    nodes: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
  },
});
const SETUP = `CREATE TABLE users (id INTEGER PRIMARY KEY, visits INTEGER); INSERT INTO users VALUES (1, 0);
  CREATE TABLE lines (id INTEGER PRIMARY KEY, product INTEGER, tax INTEGER);
  WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${Number(values.rows)})
  INSERT INTO lines SELECT i, i * 7919 % 20000, 0 FROM n`;
const STATEMENTS = {
  'CREATE INDEX': 'CREATE INDEX lines_product ON lines (product)',
  UPDATE: 'UPDATE lines SET tax = tax + 1',
};
const PAUSE_MS = 10;
/** Lets the followers and checkpoints finish. */
const SETTLE_MS = 2000;

async function timed(call) {
  const started = performance.now();
  await call();
  return performance.now() - started;
}

async function longestWait(call, state) {
  let longest = 0;
  while (state.isRunning) {
    longest = Math.max(longest, await timed(call));
    await sleep(PAUSE_MS);
  }
  return longest;
}

/** `clients` starts with the leader's. */
async function round(clients, sql) {
  const state = { isRunning: true };
  const waits = (call) => Promise.all(clients.map((db) => longestWait(() => call(db), state)));
  const reads = waits((db) => db.query('SELECT * FROM lines WHERE id = 7'));
  const writes = waits((db) => db.execute('UPDATE users SET visits = visits + 1'));
  const ms = await timed(() => clients[0].execute(sql));
  await sleep(SETTLE_MS);
  state.isRunning = false;
  return { ms, readMs: Math.max(...(await reads)), writeMs: Math.max(...(await writes)) };
}

/** The medians for each statement. */
async function measure(count) {
  const cluster = await startNodes(Array.from({ length: count }, (_, at) => at + 1));
  const clients = cluster.urls.map((url) => connect(url, { followLeader: false }));
  try {
    await Promise.all(clients.map((db) => db.ready()));
    const { leader } = await clients[0].status();
    clients.unshift(...clients.splice(leader - 1, 1));
    await clients[0].batch(SETUP);
    const medians = {};
    for (const [name, sql] of Object.entries(STATEMENTS)) {
      const rounds = [];
      for (let i = 0; i < Number(values.rounds); i++) {
        await sleep(SETTLE_MS);
        rounds.push(await round(clients, sql));
        await clients[0].execute('DROP INDEX IF EXISTS lines_product');
      }
      const median = (key) =>
        rounds.map((one) => one[key]).sort((a, b) => a - b)[rounds.length >> 1];
      medians[name] = { ms: median('ms'), readMs: median('readMs'), writeMs: median('writeMs') };
    }
    return medians;
  } finally {
    await Promise.all(clients.map((db) => db.close()));
    await cluster.end();
  }
}

const alone = await measure(1);
const together = await measure(Number(values.nodes));
console.table(
  Object.keys(STATEMENTS).map((name) => ({
    statement: name,
    'on one node, ms': Math.round(alone[name].ms),
    'on the leader, ms': Math.round(together[name].ms),
    'longest read, ms': Math.round(together[name].readMs),
    'longest write, ms': Math.round(together[name].writeMs),
    'write / one node': Number((together[name].writeMs / alone[name].ms).toFixed(2)),
  })),
);
