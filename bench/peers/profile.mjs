/** Where the processor time of one call goes, in each process that is busy with it: samples of Linux's `perf`, sorted into layers. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { newFolder, requireProgram } from './processes.mjs';

const HERTZ = 2000;
/** `perf` needs so long to attach, milliseconds. */
const ATTACH_MS = 700;
/** A process with less of all samples is idle. */
const LEAST_SHARE = 0.03;
const OWN_CODE = /\/(dist|bench)\//;

/** "JavaScript" is that of the side itself, with what V8 does for it; "runtime" is `node:http`, streams, `ws` and libuv. */
export const LAYERS = ['JavaScript', 'WebAssembly', 'GC, compiler', 'runtime', 'kernel'];

/** Has the processes that start from now on name their functions. They leave logs in the current folder. */
export function prepareProfiles() {
  requireProgram('perf', 'install linux-perf');
  process.env.NODE_OPTIONS = '--perf-basic-prof';
  process.chdir(newFolder());
}

/** Runs `measure` for `ms`. For each busy process, busiest first, its microseconds per call in each of `LAYERS`. */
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
