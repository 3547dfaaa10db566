/**
 * Measures the shutdown and restart of `quorlite serve` with a large database. The node is stopped
 * or killed during statements that change many pages but add little to the log. Reports the time to
 * `/livez`, its slowest response, the time to `/readyz` and to the first read, and CPU time
 * (Linux).
 *
 *     npm run build && node bench/restart.mjs [--gib 1] [--data FOLDER] [--rounds 3]
 *       [--seconds 10] [--rows 200000] [--against ../other]
 *
 * `--against` alternates with another built checkout on the same data, so that the ratio holds on a
 * busy machine. `--data` preserves the data directory, and reuses an existing one. Requires disk
 * space of about three times the database size.
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from './support/free-port.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const gib = Number(argument('--gib') ?? 1);
const rounds = Number(argument('--rounds') ?? 3);
const seconds = Number(argument('--seconds') ?? 10);
const rows = Number(argument('--rows') ?? 200_000);
const givenDataDir = argument('--data');
const data = givenDataDir ?? mkdtempSync(join(tmpdir(), 'quorlite-restart-'));
const checkouts = [root, argument('--against')].filter((folder) => folder !== undefined);
const VALUE_BYTES = 2_000_000;
const GIB = 1024 ** 3;
const POLL_MS = 5;
/** Values inserted per statement. */
const VALUES = 50;
const ROWS = 50_000;

function argument(flag) {
  const at = process.argv.indexOf(flag);
  return at < 0 ? undefined : process.argv[at + 1];
}

/** Starts a node from the checkout in `folder`. Resolves when it is ready. */
async function start(folder) {
  const listen = `127.0.0.1:${await freePort()}`;
  const url = `http://${listen}`;
  const began = performance.now();
  const main = join(folder, 'dist/node/quorlite.js');
  const limits = `pageCacheBytes=${256 * 1024 * 1024}`;
  const flags = ['--data-dir', data, '--listen', listen, '--log', 'error', '--limits', limits];
  const child = spawn(process.execPath, [main, 'serve', '--exit-with-parent', ...flags], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = new Promise((resolve) => child.once('exit', resolve));
  let running = true;
  void ended.then(() => {
    running = false;
  });
  const since = () => performance.now() - began;
  let live = 0;
  let slowestProbe = 0;
  let ready = 0;
  while (ready === 0) {
    if (!running) throw new Error('the node exited');
    const from = since();
    const isLive = (await fetch(`${url}/livez`).catch(() => null))?.ok === true;
    if (isLive && live === 0) live = since();
    else if (isLive) slowestProbe = Math.max(slowestProbe, since() - from);
    if (isLive && (await fetch(`${url}/readyz`)).ok) ready = since();
    else await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  return {
    times: { live, slowestProbe, ready },
    since,
    cpu: () => cpuMs(child.pid),
    send: (path, body) => send(`${url}${path}`, body),
    async stop(signal) {
      const from = performance.now();
      child.kill(signal);
      await ended;
      return performance.now() - from;
    },
  };
}

/** Returns 0 without `/proc`. */
function cpuMs(pid) {
  const stat = `/proc/${pid}/stat`;
  if (!existsSync(stat)) return 0;
  const fields = readFileSync(stat, 'utf8').split(') ')[1].split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

async function send(url, body) {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/** Creates many small rows, and large values that take little space in the log. */
async function build() {
  const node = await start(root);
  await node.send('/v1/execute', { sql: 'CREATE TABLE large (id INTEGER PRIMARY KEY, v BLOB)' });
  await node.send('/v1/execute', { sql: 'CREATE TABLE small (id INTEGER PRIMARY KEY, n, t TEXT)' });
  for (let id = 1; id <= rows; id += ROWS) {
    const last = Math.min(rows, id + ROWS - 1);
    await fill(node, id, last, 'INSERT INTO small SELECT i, 0, hex(randomblob(100)) FROM n');
  }
  const values = Math.round((gib * GIB) / VALUE_BYTES);
  for (let id = 1; id <= values; id += VALUES) {
    const last = Math.min(values, id + VALUES - 1);
    await fill(node, id, last, `INSERT INTO large SELECT i, zeroblob(${VALUE_BYTES}) FROM n`);
    process.stderr.write(`\r${last} of ${values} values, ${Math.round(node.since() / 1000)} s `);
  }
  await node.stop('SIGTERM');
  process.stderr.write(`\rbuilt in ${Math.round(node.since() / 1000)} s${' '.repeat(20)}\n`);
}

function fill(node, first, last, sql) {
  const numbers = `WITH RECURSIVE n (i) AS (SELECT ${first} UNION ALL SELECT i + 1 FROM n WHERE i < ${last})`;
  return change(node, `${numbers} ${sql}`);
}

function change(node, sql) {
  return node.send('/v1/execute', { sql, slow: true, timeoutMs: 600_000 });
}

/** Starts the node, reads a row and stops the node. With `isBusy`, stops it under write load. */
async function measure(folder, signal, isBusy) {
  const node = await start(folder);
  await node.send('/v1/query', { sql: 'SELECT length(v) FROM large WHERE id = 1' });
  const read = node.since();
  const cpu = node.cpu();
  const until = read + (isBusy ? seconds * 1000 : 0);
  while (node.since() < until) await change(node, 'UPDATE small SET n = n + 1');
  const last = isBusy ? change(node, 'UPDATE small SET n = n + 1').catch(() => {}) : null;
  const stop = await node.stop(signal);
  await last;
  return { ...node.times, read, cpu, stop };
}

function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

function report(what, folder, runs) {
  const of = (name) => `${name} ${(median(runs.map((run) => run[name])) / 1000).toFixed(2)} s`;
  const where = folder === root ? 'this checkout' : folder;
  process.stdout.write(
    `${what}, ${where}: ${['live', 'slowestProbe', 'ready', 'read', 'cpu', 'stop'].map(of).join(', ')}\n`,
  );
}

try {
  if (!existsSync(join(data, 'identity'))) await build();
  const ends = [
    ['after a clean stop', 'SIGTERM'],
    ['after a kill', 'SIGKILL'],
  ];
  for (const [what, signal] of ends) {
    const runs = new Map(checkouts.map((folder) => [folder, []]));
    for (let round = 0; round < rounds; round++) {
      for (const folder of checkouts) {
        // Report the stop under load, and the start that follows it.
        const { stop } = await measure(folder, signal, true);
        runs.get(folder).push({ ...(await measure(folder, 'SIGTERM', false)), stop });
      }
    }
    for (const [folder, measured] of runs) report(what, folder, measured);
  }
} finally {
  if (givenDataDir === undefined) rmSync(data, { recursive: true, force: true });
}
