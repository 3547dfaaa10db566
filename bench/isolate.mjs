/**
 * Measures Durable Objects on workerd: the memory of one isolate that serves many tenants in
 * rotation, and the first read after a wake of a large database relative to an empty one.
 *
 *     npm ci --prefix test/runtimes
 *     node bench/isolate.mjs [--only memory|wake] [--tenants 50] [--tenant-mb 20] [--rounds 6]
 *                            [--large-mb 1000] [--wakes 21]
 *
 * The default run writes about 4 GB to BENCH_DIR, or to the temporary directory.
 */
import { once } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import WebSocket from 'ws';
import { freePort } from './support/free-port.mjs';
import { configureWorker, prepareWorker, startWorker } from './support/workerd.mjs';

const DEFAULTS = { tenants: 50, 'tenant-mb': 20, rounds: 6, 'large-mb': 1000, wakes: 21, only: '' };
const { values: flags } = parseArgs({
  options: Object.fromEntries(
    Object.entries(DEFAULTS).map(([name, value]) => [
      name,
      { type: 'string', default: String(value) },
    ]),
  ),
});

/** Four rows fill a page. */
const ROWS_PER_MB = 977;
const LOAD_MB = 10;
/** After this long without writes, a database has compacted its log. */
const SETTLE_MS = 5000;

async function withWorker(run) {
  const folder = await prepareWorker({
    entry: fileURLToPath(new URL('isolate/worker.js', import.meta.url)),
  });
  const [port, inspector] = [await freePort(), await freePort()];
  configureWorker(folder, port, {});
  mkdirSync(join(folder, 'data'));
  const worker = startWorker(folder, [`--inspector-addr=127.0.0.1:${inspector}`]);
  const url = `http://127.0.0.1:${port}`;
  try {
    while (!(await fetch(`${url}/wasm`).catch(() => null))) await sleep(20);
    await run(url, `ws://127.0.0.1:${inspector}/main`);
  } finally {
    await worker.end();
    rmSync(folder, { recursive: true, force: true });
  }
}

async function post(url, body) {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
  if (!response.ok) throw new Error(`${url}: ${await response.text()}`);
  return await response.json();
}

function execute(database, sql, params) {
  return post(`${database}/v1/execute`, { sql, params, timeoutMs: 60_000 });
}

function query(database, sql, params) {
  return post(`${database}/v1/query`, { sql, params, timeoutMs: 60_000 });
}

/** Returns the number of rows. */
async function load(database, megabytes) {
  await execute(database, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)');
  await execute(database, "INSERT INTO t VALUES (1, x'00')");
  for (let left = megabytes; left > 0; left -= LOAD_MB) {
    await execute(
      database,
      `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
       INSERT INTO t (v) SELECT randomblob(1000) FROM n`,
      [Math.min(left, LOAD_MB) * ROWS_PER_MB],
    );
    await post(`${database}/v1/snapshot`, {});
  }
  return 1 + megabytes * ROWS_PER_MB;
}

/** Returns a function that measures the isolate, after a garbage collection if asked to. */
async function memoryProbe(url, inspector) {
  const socket = new WebSocket(inspector);
  await once(socket, 'open');
  let next = 0;
  async function call(method) {
    const id = ++next;
    socket.send(JSON.stringify({ id, method }));
    for (;;) {
      const message = JSON.parse((await once(socket, 'message'))[0]);
      if (message.id === id) return message.result;
    }
  }
  return async (collects) => {
    if (collects) await call('HeapProfiler.collectGarbage');
    const { usedSize: heap, backingStorageSize: buffers } = await call('Runtime.getHeapUsage');
    const wasm = await (await fetch(`${url}/wasm`)).json();
    return { heap, buffers, wasm, total: heap + buffers + wasm };
  };
}

function printMemory(label, figures) {
  const parts = Object.entries(figures).map(
    ([name, bytes]) => `${name} ${(bytes / 1e6).toFixed(1)}`,
  );
  console.log(`${label} (MB): ${parts.join(', ')}`);
}

async function measureMemory(url, inspector) {
  const probe = await memoryProbe(url, inspector);
  const tenants = Array.from({ length: Number(flags.tenants) }, (_, i) => `${url}/tenant-${i}`);
  let rows = 0;
  for (const tenant of tenants) rows = await load(tenant, Number(flags['tenant-mb']));
  const largest = { live: { total: 0 }, 'with garbage': { total: 0 } };
  async function sample(kind) {
    const figures = await probe(kind === 'live');
    if (figures.total > largest[kind].total) largest[kind] = figures;
  }
  const randomId = () => 1 + Math.floor(Math.random() * rows);
  const text = 'x'.repeat(20_000);
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const tenant of tenants) {
      if (round === 0) await query(tenant, 'SELECT sum(length(v)) FROM t');
      for (let i = 0; i < 4; i++) {
        await query(tenant, 'SELECT length(v) FROM t WHERE id = ?', [randomId()]);
        await execute(tenant, 'UPDATE t SET v = randomblob(1000) WHERE id = ?', [randomId()]);
      }
      await execute(tenant, 'INSERT INTO t (v) VALUES (?)', [text]);
      await sample('with garbage');
    }
    await sample('live');
  }
  console.log(`${tenants.length} tenants of ${flags['tenant-mb']} MB, ${flags.rounds} rounds`);
  for (const [kind, figures] of Object.entries(largest)) printMemory(`largest ${kind}`, figures);
}

async function measureWake(url) {
  const sizes = { empty: 0, large: Number(flags['large-mb']) };
  const databases = [];
  for (const [name, megabytes] of Object.entries(sizes)) {
    const database = `${url}/${name}`;
    const rows = await load(database, megabytes);
    await post(`${database}/v1/snapshot`, {});
    databases.push({ database, rows, times: [] });
  }
  await sleep(SETTLE_MS);
  for (let wake = 0; wake < Number(flags.wakes); wake++) {
    for (const { database, rows, times } of databases) {
      await (await fetch(`${database}/evict`)).text();
      await sleep(50);
      const id = 1 + Math.floor(Math.random() * rows);
      const start = performance.now();
      await query(database, 'SELECT length(v) FROM t WHERE id = ?', [id]);
      times.push(performance.now() - start);
    }
  }
  const [empty, large] = databases.map(
    ({ times }) => times.sort((a, b) => a - b)[times.length >> 1],
  );
  console.log(
    `first read after a wake, median of ${flags.wakes}: empty ${empty.toFixed(1)} ms, ` +
      `${sizes.large} MB ${large.toFixed(1)} ms, ratio ${(large / empty).toFixed(2)}`,
  );
}

if (flags.only !== 'wake') await withWorker(measureMemory);
if (flags.only !== 'memory') await withWorker(measureWake);
