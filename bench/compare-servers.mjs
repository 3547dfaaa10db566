/**
 * Compares the node's HTTP and WebSocket endpoints and the proxy with those of another built checkout, in alternating
 * rounds. Prints the median calls per second, and the CPU time per call of the measured process. Needs Linux.
 *
 *     npm run build && node bench/compare-servers.mjs --against OTHER [--only proxy] [--ms 1000] [--warm 4000]
 *
 * `--only` selects the workloads whose name contains a word. `--ms` is the duration of a round, and `--warm` that of the warm-up.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/index.js';
import { closedLoop, median } from './support/closed-loop.mjs';
import { MAIN, startNodes } from './support/cluster.mjs';

const ROUNDS = 7;
/** The unit of the CPU times in /proc. */
const TICK_US = 10_000;
const READ = { sql: 'SELECT v FROM t WHERE id = 1', consistency: 'stale' };
const WRITE = { sql: 'UPDATE t SET v = v + 1 WHERE id = 1' };
const BLOB = new Uint8Array(2 ** 20);
/** The process that each workload measures, its concurrency, and one call. */
const WORKLOADS = {
  'proxy, HTTP read': ['proxy', 64, ({ url }) => post(`${url}/v1/query`, READ)],
  'proxy, HTTP write': ['proxy', 64, ({ url }) => post(`${url}/v1/execute`, WRITE)],
  'node, HTTP read': ['node', 64, ({ url }) => post(`${url}/v1/query`, READ)],
  'node, 1 MiB over a WebSocket': ['node', 4, ({ db }) => db.query('SELECT length(?)', [BLOB])],
};

const { values } = parseArgs({
  options: {
    against: { type: 'string' },
    only: { type: 'string', default: '' },
    ms: { type: 'string', default: '1000' },
    warm: { type: 'string', default: '4000' },
  },
});
if (values.against === undefined) throw new Error('name another built checkout with --against');
const agent = new Agent({ keepAlive: true });
const cleanups = [() => agent.destroy()];

async function post(url, body) {
  const headers = { 'content-type': 'application/json' };
  const sent = request(url, { method: 'POST', agent, headers }).end(JSON.stringify(body));
  const [response] = await once(sent, 'response');
  if (response.statusCode !== 200) throw new Error(`${url} returned ${response.statusCode}`);
  await once(response.resume(), 'end');
}

/** Starts one node and its proxy from the CLI `main`. */
async function startBuild(main) {
  const cluster = await startNodes([1], { main });
  const [url] = cluster.urls;
  const db = connect(url);
  cleanups.unshift(() => db.close(), cluster.end);
  await db.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 0)');
  const flags = ['--listen', '127.0.0.1:0', '--log', 'error', '--json'];
  const proxy = spawn(process.execPath, [main, 'proxy', url, ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  cleanups.unshift(() => proxy.kill('SIGKILL'));
  const { ready } = JSON.parse(await once(proxy.stdout, 'data'));
  return { node: { url, db, pid: cluster.pid(1) }, proxy: { url: ready.url, pid: proxy.pid } };
}

function cpuUs(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ');
  return (Number(fields[11]) + Number(fields[12])) * TICK_US;
}

async function measure(target, concurrency, call, ms) {
  const end = performance.now() + Number(ms);
  const before = cpuUs(target.pid);
  let calls = 0;
  function countedCall() {
    calls++;
    return call(target);
  }
  const { rate } = await closedLoop(concurrency, countedCall, (now) => now < end);
  return { rate, us: (cpuUs(target.pid) - before) / calls };
}

async function compare(builds, [role, concurrency, call]) {
  const sides = builds.map((build) => ({ target: build[role], rounds: [] }));
  for (const { target } of sides) await measure(target, concurrency, call, values.warm);
  for (let round = 0; round < ROUNDS; round++) {
    for (const { target, rounds } of round % 2 === 0 ? sides : sides.toReversed())
      rounds.push(await measure(target, concurrency, call, values.ms));
  }
  const medians = (figure) => sides.map(({ rounds }) => median(rounds.map((one) => one[figure])));
  const [ownRate, otherRate] = medians('rate');
  const [ownUs, otherUs] = medians('us');
  return {
    'this, per s': Math.round(ownRate),
    'other, per s': Math.round(otherRate),
    'other / this': Math.round((otherRate / ownRate) * 100) / 100,
    'this, CPU µs': Math.round(ownUs),
    'other, CPU µs': Math.round(otherUs),
  };
}

try {
  const other = resolve(values.against, 'dist/node/quorlite.js');
  const builds = [await startBuild(MAIN), await startBuild(other)];
  const table = {};
  for (const [name, workload] of Object.entries(WORKLOADS)) {
    if (name.includes(values.only)) table[name] = await compare(builds, workload);
  }
  console.table(table);
} finally {
  for (const cleanup of cleanups) await cleanup();
}
