/** Nodes, plain TCP copies and reports for the network benchmark. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SlowLink } from '../../test/support/slow-link.mjs';
import { MAIN } from '../support/cluster.mjs';
import { record } from '../support/record.mjs';

const root = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-network-'));
const children = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

export function scratch() {
  return mkdtempSync(join(root, 'data-'));
}

export function urlOf(port) {
  return `http://127.0.0.1:${port}`;
}

/** Starts a node process. `redirects` maps the ports that it dials to those of relays. */
export function serve(flags, { main = MAIN, redirects = {} } = {}) {
  const preload = ['--import', new URL('redirect.mjs', import.meta.url).href];
  const args = [main, 'serve', '--data-dir', scratch(), '--log', 'error', ...flags.map(String)];
  const child = spawn(process.execPath, [...preload, ...args], {
    stdio: ['ignore', 'ignore', 'inherit'],
    env: { ...process.env, BENCH_REDIRECTS: JSON.stringify(redirects) },
  });
  children.push(child);
  return child;
}

export async function timed(work) {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

/** Times `work`. `use` has a digit for each half second: the tenths of the link's rate by which `bytes()` grew. */
export async function timeline(work, bytes, { bitsPerSecond }) {
  const first = bytes();
  let [digits, last, lastAt] = ['', first, performance.now()];
  const timer = setInterval(() => {
    const share = (8000 * (bytes() - last)) / (performance.now() - lastAt) / bitsPerSecond;
    digits += Math.min(9, Math.floor(10 * share));
    [last, lastAt] = [bytes(), performance.now()];
  }, 500);
  const ms = await timed(work).finally(() => clearInterval(timer));
  return { ms, use: `${((bytes() - first) / 1e6).toFixed(1)} MB on the link, use ${digits}` };
}

export function percentile(values, fraction) {
  return values.toSorted((a, b) => a - b)[Math.ceil(values.length * fraction) - 1];
}

/** Resolves to the duration of `work`, and those of the calls of `small` beside it. */
export async function beside(work, small) {
  let isOver = false;
  const latencies = [];
  async function repeat() {
    do {
      latencies.push(await timed(small));
      await sleep(100);
    } while (!isOver);
  }
  const [ms] = await Promise.all([timed(work).finally(() => (isOver = true)), repeat()]);
  return { ms, latencies };
}

/** The time to request and receive `bytes` on an open connection, without cuts. Without a profile, there is no relay. */
export async function plainCopy(profile, bytes) {
  const server = createServer((socket) => {
    socket.on('error', () => {}).once('data', () => socket.end(Buffer.alloc(bytes)));
    socket.write('.');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const link = new SlowLink({ ...profile, cutEveryMs: 0 });
  const url = urlOf(server.address().port);
  const socket = connect(new URL(profile ? await link.relay(url) : url).port, '127.0.0.1');
  await once(socket, 'data');
  socket.write('.');
  const ms = await timed(() => once(socket.resume(), 'end'));
  server.close();
  await link.close();
  return ms;
}

/** `min` and `max` are the goal, if there is one. `figures` are recorded with the value. */
export function report(where, what, value, { min, max, detail = '', figures } = {}) {
  record(`${where}: ${what}`, { value, ...figures });
  const isMet = value >= (min ?? -Infinity) && value <= (max ?? Infinity);
  const bounds = [min !== undefined && `>= ${min}`, max !== undefined && `<= ${max}`].filter(
    Boolean,
  );
  const goal = bounds.length === 0 ? '' : `${isMet ? 'ok' : 'MISSED'} (${bounds.join(', ')})`;
  const figure = value.toFixed(Number.isInteger(value) ? 0 : 2).padStart(6);
  const line = `${where.padEnd(11)} ${what.padEnd(42)} ${figure}  ${goal.padEnd(18)} ${detail}`;
  process.stdout.write(`${line.trimEnd()}\n`);
}

export function reportSmallCalls(where, what, latencies, rttMs) {
  const [median, p90, longest] = [0.5, 0.9, 1].map((at) => Math.round(percentile(latencies, at)));
  const detail = `median ${median}, longest ${longest}, ${latencies.length} calls`;
  report(where, `${what}, p90 ms`, p90, { max: 3 * rttMs + 100, detail });
}

export function describeTransfer(bytes, ms) {
  return `${(bytes / 1e6).toFixed(1)} MB in ${(ms / 1000).toFixed(1)} s`;
}

/** A failure does not stop the other measurements. */
export async function attempt(what, work) {
  try {
    await work();
  } catch (error) {
    process.stdout.write(`${what} FAILED: ${error.code ?? ''} ${error.message}\n`);
    process.exitCode = 1;
  }
}
