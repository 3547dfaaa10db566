/**
 * How a process with a client in it is told to measure. It prints `{}` when it is ready, then answers each line
 * `LOAD OUTSTANDING MILLISECONDS` with `{"rate", "p50", "p99"}`: calls per second and their latencies in milliseconds.
 */
import { createInterface } from 'node:readline';
import { closedLoop } from '../closed-loop.mjs';
import { launch } from './processes.mjs';

const SILENCE_MS = 120_000;

/** Runs `loads` as it is told, until its input ends. */
export async function takeOrders(loads) {
  process.stdout.write('{}\n');
  for await (const line of createInterface(process.stdin)) {
    const [load, outstanding, ms] = line.split(' ');
    const until = performance.now() + Number(ms);
    const result = await closedLoop(Number(outstanding), loads[load], (now) => now < until);
    process.stdout.write(`${JSON.stringify(result)}\n`);
  }
}

/** Starts such a process; returns `measure(load, outstanding, ms)`. */
export async function giveOrders(program, args) {
  const child = launch(program, args);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  async function next() {
    const timer = setTimeout(() => child.kill('SIGKILL'), SILENCE_MS);
    const { done, value } = await lines.next();
    clearTimeout(timer);
    if (done)
      throw new Error(`${program} ${args[0]} has ended, or was silent for ${SILENCE_MS} ms`);
    return JSON.parse(value);
  }
  await next();
  return (...order) => {
    child.stdin.write(`${order.join(' ')}\n`);
    return next();
  };
}
