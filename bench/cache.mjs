/**
 * Measures caches with the client embedded in the leader of three nodes, in closed loops with a new
 * key per put. Puts are compared with INSERTs.
 * Also times `get`. Each run has its own cluster.
 *
 *     npm run build && node bench/cache.mjs [volatile] [durable] [--rounds N] [--json]
 *
 * `--million` reports the longest event-loop pause during fill, eviction, listing and clearing.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { startNode } from '../dist/node/index.js';
import { MEASURED, WARM_UP } from './call-counts.mjs';
import { startNodes } from './support/cluster.mjs';

const INSERT = 'INSERT INTO _bench (id, ts, name) VALUES ($1, $2, $3)';
const KINDS = ['volatile', 'durable'];

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    json: { type: 'boolean' },
    million: { type: 'boolean' },
    one: { type: 'string' },
    rounds: { type: 'string', default: '1' },
  },
});

/** Calls per second. */
async function rateOf(concurrency, calls, call) {
  let left = calls;
  const started = performance.now();
  async function worker() {
    while (left-- > 0) await call(left);
  }
  await Promise.all(Array.from({ length: concurrency }, worker));
  return Math.round((calls / (performance.now() - started)) * 1000);
}

async function rates(db, kind) {
  const cache = db.cache('bench', { volatile: kind === 'volatile' });
  let id = 0;
  const row = () => [id, 1_700_000_000, `Name ${id++}`];
  const put = kind === 'insert' ? () => db.execute(INSERT, row()) : () => cache.set(`${id}`, row());
  await db.execute(
    'CREATE TABLE _bench (id INTEGER PRIMARY KEY, ts INTEGER NOT NULL, name TEXT NOT NULL)',
  );
  const results = [];
  for (const [concurrency, calls] of [...WARM_UP, ...MEASURED]) {
    results.push({ name: 'put', concurrency, rate: await rateOf(concurrency, calls, put) });
  }
  return [...results.slice(WARM_UP.length), ...(kind === 'insert' ? [] : await gets(cache))];
}

async function gets(cache) {
  const keys = Array.from({ length: 1000 }, (_, i) => `${i * 500}`);
  const results = [];
  for (const [content, consistency, concurrency, calls] of [
    ['JSON', 'stale', 1, 1e6],
    ['JSON', 'linearizable', 1, 3000],
    ['JSON', 'linearizable', 64, 100_000],
    ['bytes', 'stale', 1, 1e6],
  ]) {
    if (content === 'bytes') await rateOf(64, 1000, (n) => cache.set(keys[n], new Uint8Array(32)));
    const options = { consistency };
    const rate = await rateOf(concurrency, calls, (n) => cache.get(keys[n % 1000], options));
    results.push({ name: `get ${content}, ${consistency}`, concurrency, rate });
  }
  return results;
}

async function pauses(db, kind) {
  const cache = db.cache('bench', { volatile: kind === 'volatile' });
  let id = 0;
  const put = () => cache.set(`user:${id++}`, id, { ttlMs: 3_600_000 });
  const steps = {
    fill: () => rateOf(256, 1e6, put),
    evict: () => rateOf(256, 300_000, put),
    list: () => cache.keys({ prefix: 'user:' }),
    clear: () => cache.clear(),
  };
  const results = [];
  for (const [name, step] of Object.entries(steps)) {
    const delays = monitorEventLoopDelay({ resolution: 1 });
    delays.enable();
    await sleep(10);
    const started = performance.now();
    await step();
    const ms = Math.round(performance.now() - started);
    await sleep(500);
    delays.disable();
    results.push({ kind, name, ms, longestPauseMs: Math.round(delays.max / 1e6) });
  }
  return results;
}

/** Runs node 1 in this process. */
async function measureInProcess(kind) {
  const cluster = await startNodes(flags.million ? [1] : [1, 2, 3], { embedded: 1 });
  try {
    const nodes = Object.fromEntries(cluster.urls.map((url, i) => [i + 1, url]));
    const { client } = await startNode({
      id: 1,
      nodes,
      dataDir: join(cluster.folder, 'node-1'),
      log: 'error',
    });
    await client.ready();
    return await (flags.million ? pauses : rates)(client, kind);
  } finally {
    await cluster.end();
  }
}

function resultsOf(args) {
  return JSON.parse(execFileSync(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] }));
}

function medianAt(runs, at) {
  return runs.map((run) => run[at]?.rate).sort((a, b) => a - b)[runs.length >> 1];
}

function compare(kind) {
  const own = [import.meta.filename, '--one', kind];
  if (flags.million) return resultsOf([...own, '--million']);
  const [runs, bases] = [[], []];
  for (let round = 0; round < Number(flags.rounds); round++) {
    bases.push(resultsOf([import.meta.filename, '--one', 'insert']));
    runs.push(resultsOf(own));
  }
  return runs[0].map((result, at) => {
    const [rate, base] = [medianAt(runs, at), medianAt(bases, at)];
    const judged = base
      ? { base, ratio: Number((rate / base).toFixed(2)) }
      : { us: Number((1e6 / rate).toFixed(2)) };
    return { kind, ...result, rate, ...judged };
  });
}

if (flags.one) {
  process.stdout.write(JSON.stringify(await measureInProcess(flags.one)), () => process.exit(0));
} else {
  const kinds = positionals.length > 0 ? positionals : KINDS;
  if (flags.json) process.stdout.write(`${JSON.stringify(kinds.flatMap(compare))}\n`);
  else for (const kind of kinds) console.table(compare(kind));
}
