/** Attributes the CPU time per call to layers, for each busy process, from Linux `perf` samples. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { newFolder, requireProgram } from './processes.mjs';

const HERTZ = 2000;
/** Time for `perf` to attach. */
const ATTACH_MS = 700;
/** A process with a smaller share of the samples counts as idle. */
const LEAST_SHARE = 0.03;
const OWN_CODE = /\/(dist|bench)\//;

/**
 * "JavaScript" is the measured system's own code, including V8 builtins that it calls. "runtime" is
 * `node:http`, streams, `ws` and libuv.
 */
export const LAYERS = ['JavaScript', 'WebAssembly', 'GC, compiler', 'runtime', 'kernel'];

/** Makes new processes emit function names for `perf`. They write logs to the working directory. */
export function prepareProfiles() {
  requireProgram('perf', 'install linux-perf');
  process.env.NODE_OPTIONS = '--perf-basic-prof';
  process.chdir(newFolder());
}

/** Runs `measure` for `ms`. Returns µs per call and layer for each busy process, busiest first. */
export async function profile(measure, ms) {
  const what = ['-e', 'cpu-clock', '-F', HERTZ, '-p', descendantsOf(process.pid).join()];
  const perf = spawn('perf', ['record', '-qg', ...what, '-o', 'perf.data']);
  await sleep(ATTACH_MS);
  const { rate } = await measure(ms);
  perf.kill('SIGINT');
  await once(perf, 'exit');
  const usPerSample = 1e9 / HERTZ / rate / ms;
  const counts = countSamples();
  const all = sum(counts.flat());
  const busy = counts.filter((one) => sum(one) >= LEAST_SHARE * all);
  busy.sort((a, b) => sum(b) - sum(a));
  return { rate, processes: busy.map((one) => one.map((count) => count * usPerSample)) };
}

function descendantsOf(pid) {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
  return children.flatMap((child) => [child, ...descendantsOf(child)]);
}

function countSamples() {
  const fields = ['-i', 'perf.data', '-F', 'pid,tid,ip,sym,dso'];
  const options = { encoding: 'utf8', maxBuffer: 2 ** 29, stdio: ['ignore', 'pipe', 'ignore'] };
  const counts = new Map();
  for (const sample of execFileSync('perf', ['script', ...fields], options).split('\n\n')) {
    const [head, ...stack] = sample.trim().split('\n');
    const [, pid, thread] = /^(\d+)\/(\d+)/.exec(head) ?? [];
    if (pid === undefined || stack.length === 0) continue;
    if (!counts.has(pid)) counts.set(pid, Array(LAYERS.length).fill(0));
    counts.get(pid)[LAYERS.indexOf(layerOf(stack, pid === thread))]++;
  }
  return [...counts.values()];
}

/** `stack` begins with the innermost frame. */
function layerOf(stack, isMainThread) {
  if (stack[0].includes('kernel.kallsyms')) return 'kernel';
  const script = stack.find((frame) => frame.includes('JS:'));
  const isUpkeep = /Scaveng|Mark|Sweep|Evacuat|compiler::/.test(stack.join());
  if (isUpkeep || (!isMainThread && script === undefined)) return 'GC, compiler';
  if (script?.includes('wasm-function')) return 'WebAssembly';
  return OWN_CODE.test(script) ? 'JavaScript' : 'runtime';
}

export function sum(numbers) {
  return numbers.reduce((total, number) => total + number, 0);
}
