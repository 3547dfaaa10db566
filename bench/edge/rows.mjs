/** Counts the billed storage rows per request. Each workload has its own object, and they run concurrently. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { closedLoop } from '../support/closed-loop.mjs';
import { freePort } from '../support/free-port.mjs';
import { missedGoal, record } from '../support/record.mjs';
import { configureWorker, prepareWorker, startWorker } from '../support/workerd.mjs';

const ENTRY = fileURLToPath(new URL('../../test/support/billed-worker.ts', import.meta.url));
const WORKLOADS = {
  lone: { goal: 2 },
  concurrent: { clients: 16 },
  sparse: { pauseMs: 2000, goal: 2 },
  large: { sql: insert(5000) },
  socket: { query: '?socket' },
  'brief-write': { wakes: true },
  'brief-read': { wakes: true, query: '?read', sql: 'SELECT count(*) FROM t' },
};

function insert(bytes) {
  return `INSERT INTO t (v) VALUES ('${'x'.repeat(bytes)}')`;
}

async function post(url, body) {
  const response = await fetch(url, { method: 'POST', body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url}: ${text}`);
}

async function rowsOnceHibernated(url) {
  for (;;) {
    const { rows, isAwake } = await (await fetch(url)).json();
    if (!isAwake) return rows;
    await sleep(100);
  }
}

async function measure(origin, name, seconds) {
  const { clients = 1, sql = insert(100), query = '', pauseMs, wakes, goal } = WORKLOADS[name];
  const url = `${origin}/${name}`;
  await post(url, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)');
  const before = await rowsOnceHibernated(url);
  let requests = 0;
  async function request() {
    await post(url + query, sql);
    requests++;
    if (wakes) await rowsOnceHibernated(url);
    if (pauseMs) await sleep(pauseMs);
  }
  const end = performance.now() + 1000 * seconds;
  await closedLoop(clients, request, (now) => now < end);
  const rows = ((await rowsOnceHibernated(url)) - before) / requests;
  record(`rows ${name}`, { rows });
  console.log(
    `${name.padEnd(17)}${rows.toFixed(2).padStart(6)} rows in each of ${requests} requests`,
  );
  if (rows > goal) missedGoal();
}

async function untilListening(origin) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await fetch(`${origin}/livez`);
    } catch (error) {
      if (attempt === 300) throw error;
      await sleep(100);
    }
  }
}

export async function measureRows(seconds) {
  const folder = await prepareWorker({ entry: ENTRY });
  const port = await freePort();
  const origin = `http://127.0.0.1:${port}`;
  mkdirSync(join(folder, 'data'));
  configureWorker(folder, port, {});
  const worker = startWorker(folder);
  try {
    await untilListening(origin);
    await Promise.all(Object.keys(WORKLOADS).map((name) => measure(origin, name, seconds)));
  } finally {
    await worker.end();
    rmSync(folder, { recursive: true, force: true });
  }
}
