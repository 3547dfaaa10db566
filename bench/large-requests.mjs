/**
 * Measures how long HTTP requests near the size limits block the event loop, on the leader and on a
 * follower of three nodes. Prints medians of the longest pause and the slowest `/livez` response.
 *
 *     npm run build && node bench/large-requests.mjs [--rounds 5] [--only TEXT] [--json]
 */
import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { startThree } from './support/cluster.mjs';

const rounds = Number(argument('--rounds') ?? 5);
const only = argument('--only') ?? '';
const agent = new Agent({ keepAlive: true });
/** Delay between `/livez` probes. */
const PROBE_MS = 1;

const list = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const insertRows = (count) => `INSERT INTO t (name) VALUES ${list(count, (i) => `('n${i}')`)}`;
const NUMBERS =
  'WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 99000) SELECT i, i * 7 AS j, hex(i) AS h FROM n';
const COUNT = { counter: 'requests', add: 1 };
const params = (count, make) => list(count, make).join();
const lists = (make) => ({
  statements: [{ sql: 'INSERT INTO t (name) VALUES (?)', many: list(99_000, make) }],
});

/** The path and body of each request. */
const LOADS = {
  'a statement of 64,000 rows': ['execute', { sql: insertRows(64_000) }],
  'the same in a batch': ['batch', { sql: insertRows(64_000) }],
  'the same with a counter': ['txn', { statements: [COUNT, { sql: insertRows(64_000) }] }],
  '32,000 parameters': [
    'execute',
    {
      sql: `INSERT INTO t (name) VALUES ${params(32_000, () => '(?)')}`,
      params: list(32_000, String),
    },
  ],
  '3,900 named parameters': [
    'execute',
    {
      sql: `INSERT INTO t (name) VALUES ${params(3900, (i) => `(:p${i})`)}`,
      params: Object.fromEntries(list(3900, (i) => [`p${i}`, i])),
    },
  ],
  '99,000 rows read': ['query', { sql: NUMBERS }],
  'the same as objects': ['query', { sql: NUMBERS, format: 'objects' }],
  '99,000 rows returned by a write': [
    'execute',
    {
      sql: `INSERT INTO t (name) ${NUMBERS.replace('i, i * 7 AS j, hex(i) AS h', 'i')} RETURNING id`,
    },
  ],
  'SELECT 1, 99,000 times': ['batch', { sql: 'SELECT 1;'.repeat(99_000), slow: true }],
  '99,000 parameter lists': ['txn', { ...lists((i) => [`name ${i}`]), slow: true }],
  'as many with a counter': [
    'txn',
    { statements: [COUNT, ...lists((i) => [`name ${i}`]).statements], slow: true },
  ],
  '14 MB of parameter lists': ['txn', { ...lists((i) => [`${i} ${'x'.repeat(130)}`]), slow: true }],
  'integers beyond 2^53': ['txn', { ...lists((i) => [`#${9e15 + i}000#`]), slow: true }],
  'a string of 15 MB, refused': ['execute', { sql: `SELECT '${'x'.repeat(15e6)}'` }],
  'the same in a batch, non-atomic': [
    'batch',
    { sql: `SELECT '${'x'.repeat(15e6)}'`, atomic: false },
  ],
  '14 MB with umlauts, refused': [
    'batch',
    { sql: `SELECT '${'Grüße aus Köln '.repeat(8e5)}'`, atomic: false },
  ],
  '7 million quotes': ['batch', { sql: `SELECT ${"''".repeat(7e6)}'`, atomic: false }],
  'strings of 2 MB': [
    'execute',
    { sql: 'SELECT ?,?,?,?,?,?,?', params: list(7, () => 'ü'.repeat(1e6)) },
  ],
  '10 MB of Base64': [
    'execute',
    { sql: 'SELECT ?,?,?,?,?', params: list(5, () => ({ $blob: 'AAAA'.repeat(5e5) })) },
  ],
  '40,000 names': [
    'execute',
    { sql: 'SELECT 1', params: Object.fromEntries(list(40_000, (i) => [`k${i}`, i])) },
  ],
  '14 MB of values, refused': [
    'batch',
    { sql: `INSERT INTO t VALUES ${'(1),'.repeat(3.6e6)}(1)`, atomic: false },
  ],
};

function argument(flag) {
  const at = process.argv.indexOf(flag);
  return at < 0 ? undefined : process.argv[at + 1];
}

/** Resolves with the status. Discards the body, because buffering it would stall this process. */
function send(url, body) {
  return new Promise((resolve, reject) => {
    const method = body === undefined ? 'GET' : 'POST';
    const headers = body && { 'content-type': 'application/json', 'content-length': body.length };
    const sent = request(url, { agent, method, headers }, (response) => {
      response.resume();
      response.once('end', () => resolve(response.statusCode));
    });
    sent.once('error', reject);
    sent.end(body);
  });
}

/** Sends one request while probing `/livez`. */
async function measure(cluster, id, path, body) {
  const url = cluster.urls[id - 1];
  let isOver = false;
  let livez = 0;
  async function probe() {
    while (!isOver) {
      const begun = performance.now();
      await send(`${url}/livez`);
      livez = Math.max(livez, performance.now() - begun);
      await sleep(PROBE_MS);
    }
  }
  await cluster.longestPause(id);
  const probing = probe();
  const begun = performance.now();
  const status = await send(`${url}/v1/${path}`, body);
  const ms = performance.now() - begun;
  isOver = true;
  await probing;
  return { status, ms, livez, loop: await cluster.longestPause(id) };
}

function median(runs, name) {
  const sorted = runs.map((run) => run[name]).sort((a, b) => a - b);
  return Math.round(sorted[sorted.length >> 1]);
}

async function leaderOf(cluster) {
  for (;;) {
    const status = await fetch(`${cluster.urls[0]}/v1/cluster`)
      .then((r) => r.json())
      .catch(() => null);
    if (status?.leader && status.members.length === 3) return status.leader;
    await sleep(100);
  }
}

const cluster = await startThree(true);
try {
  const leader = await leaderOf(cluster);
  const asked = { leader, follower: (leader % 3) + 1 };
  await send(
    `${cluster.urls[leader - 1]}/v1/execute`,
    Buffer.from('{"sql":"CREATE TABLE t (id INTEGER PRIMARY KEY, name)"}'),
  );
  const results = [];
  for (const [name, [path, value]] of Object.entries(LOADS)) {
    if (!name.includes(only)) continue;
    const body = Buffer.from(JSON.stringify(value).replace(/"#|#"/g, ''));
    const result = { name };
    for (const [role, id] of Object.entries(asked)) {
      // Warm up the JIT compiler.
      const { status } = await measure(cluster, id, path, body);
      const runs = [];
      for (let round = 0; round < rounds; round++)
        runs.push(await measure(cluster, id, path, body));
      result.status = [...new Set([status, ...runs.map((run) => run.status)])].join();
      result[`${role}: ms`] = median(runs, 'ms');
      result[`${role}: loop`] = median(runs, 'loop');
      result[`${role}: /livez`] = median(runs, 'livez');
    }
    results.push(result);
  }
  if (process.argv.includes('--json')) process.stdout.write(`${JSON.stringify(results)}\n`);
  else console.table(results);
} finally {
  await cluster.end();
  agent.destroy();
}
