/**
 * Line protocol that controls a client process. The process prints `{}` when it is ready. For each
 * line `LOAD CONCURRENCY MILLISECONDS` it prints `{"rate", "p50", "p99"}`: calls per second, and
 * latencies in ms. A concurrency of 0 means light traffic.
 */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { closedLoop } from '../support/closed-loop.mjs';
import { launch } from './processes.mjs';

const SILENCE_MS = 120_000;
const LIGHT_PAUSE_MS = 33;

/** About 30 calls per second. The rate is the inverse of the median latency. */
async function lightTraffic(call, until) {
  const latencies = [];
  while (performance.now() < until) {
    await sleep(LIGHT_PAUSE_MS);
    const from = performance.now();
    await call();
    latencies.push(performance.now() - from);
  }
  latencies.sort((a, b) => a - b);
  const [p50, p99] = [0.5, 0.99].map((part) => latencies[Math.floor(latencies.length * part)]);
  return { rate: 1000 / p50, p50, p99 };
}

/** Runs the requested `loads` until stdin closes. */
export async function serveLoads(loads) {
  process.stdout.write('{}\n');
  for await (const line of createInterface(process.stdin)) {
    const [load, concurrency, ms] = line.split(' ');
    const until = performance.now() + Number(ms);
    const result = await (concurrency === '0'
      ? lightTraffic(loads[load], until)
      : closedLoop(Number(concurrency), loads[load], (now) => now < until));
    process.stdout.write(`${JSON.stringify(result)}\n`);
  }
}

/** Starts a client process. Returns `measure(load, concurrency, ms)`. */
export async function startClient(program, args) {
  const child = launch(program, args);
  // `next` reports a process that has exited.
  child.stdin.on('error', () => {});
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  async function next() {
    const timer = setTimeout(() => child.kill('SIGKILL'), SILENCE_MS);
    const { done, value } = await lines.next();
    clearTimeout(timer);
    if (done) throw new Error(`${program} ${args[0]} exited, or sent nothing for ${SILENCE_MS} ms`);
    return JSON.parse(value);
  }
  await next();
  return (...order) => {
    child.stdin.write(`${order.join(' ')}\n`);
    return next();
  };
}
