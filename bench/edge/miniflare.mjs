/** Runs a Worker of this folder in Miniflare, and measures and profiles its CPU time. */
import { on, once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import WebSocket from 'ws';
import { startMiniflare } from '../../test/support/miniflare.ts';

/** workerd is idle if it uses at most `IDLE_MS` in a period. A node checks for due checkpoints twice a second. */
const PERIOD_MS = 600;
const IDLE_MS = 40;

export const TOKEN = 'a-token-for-the-benchmark';

/** The Worker gets the objects `QUORLITE` and `NATIVE`, and the database `D1`. */
export async function withMiniflare(entry, { isProfiled, bindings }, work) {
  const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-edge-'));
  await build({
    entryPoints: [join(import.meta.dirname, entry)],
    bundle: true,
    minify: !isProfiled,
    format: 'esm',
    conditions: ['workerd', 'worker'],
    external: ['cloudflare:*'],
    loader: { '.wasm': 'copy' },
    // Resolves `quorlite` to the built package.
    tsconfigRaw: {},
    outfile: join(folder, 'index.js'),
    logLevel: 'error',
  });
  const wasm = readdirSync(folder).filter((name) => name.endsWith('.wasm'));
  const miniflare = startMiniflare({
    ...(isProfiled && { inspectorPort: 0 }),
    // Bypasses Miniflare's own entry Worker.
    unsafeDirectSockets: [{ host: '127.0.0.1' }],
    compatibilityDate: '2026-04-01',
    modulesRoot: folder,
    modules: [
      { type: 'ESModule', path: join(folder, 'index.js') },
      ...wasm.map((name) => ({ type: 'CompiledWasm', path: join(folder, name) })),
    ],
    bindings: { QUORLITE_LOG: 'error', QUORLITE_SECRET_API: TOKEN, ...bindings },
    d1Databases: ['D1'],
    durableObjects: {
      QUORLITE: { className: 'Database', useSQLite: true, unsafePreventEviction: true },
      NATIVE: { className: 'Native', useSQLite: true, unsafePreventEviction: true },
    },
    resourcePersistencePath: join(folder, 'objects'),
  });
  try {
    await miniflare.ready;
    return await work(miniflare);
  } finally {
    await miniflare.dispose();
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The CPU time of workerd's main thread in milliseconds, and whether it waits for an event, unlike for the disk. Linux only. */
function workerdState() {
  const read = (path) => readFileSync(`/proc/${path}`, 'utf8');
  const children = read(`self/task/${process.pid}/children`).trim().split(' ');
  const pid = children.find((child) => read(`${child}/comm`).startsWith('workerd'));
  const cpuMs = Number(read(`${pid}/schedstat`).split(' ')[0]) / 1e6;
  return { cpuMs, isSleeping: read(`${pid}/stat`).includes(') S ') };
}

/** Waits until workerd is idle, and returns its CPU time up to then. */
async function settledCpuMs() {
  for (let before = workerdState(); ;) {
    await sleep(PERIOD_MS);
    const now = workerdState();
    const isIdle = before.isSleeping && now.isSleeping && now.cpuMs - before.cpuMs < IDLE_MS;
    if (isIdle) return now.cpuMs;
    before = now;
  }
}

/** The CPU time of `work`, including the background work that follows it, such as a checkpoint. */
export async function cpuMsOf(work) {
  const from = workerdState().cpuMs;
  await work();
  return (await settledCpuMs()) - from;
}

/** Writes a CPU profile of `work` for Chrome's DevTools, and prints the functions with the most samples. */
export async function profiled(miniflare, name, work) {
  const inspector = new WebSocket(new URL('/core:user:', await miniflare.getInspectorURL()));
  await once(inspector, 'open');
  let id = 0;
  async function send(method) {
    inspector.send(JSON.stringify({ id: ++id, method }));
    for await (const [data] of on(inspector, 'message')) {
      const message = JSON.parse(data);
      if (message.id === id) return message.result;
    }
  }
  await send('Profiler.enable');
  await send('Profiler.start');
  const result = await work();
  const { profile } = await send('Profiler.stop');
  inspector.terminate();
  const file = join(mkdtempSync(join(tmpdir(), 'quorlite-profile-')), `${name}.cpuprofile`);
  writeFileSync(file, JSON.stringify(profile));
  console.log(`Wrote ${profile.samples.length} samples to ${file}\n  ${topFunctions(profile)}`);
  return result;
}

function topFunctions({ nodes, samples }) {
  const names = new Map(nodes.map(({ id, callFrame }) => [id, functionName(callFrame)]));
  const counts = new Map();
  for (const id of samples) counts.set(names.get(id), (counts.get(names.get(id)) ?? 0) + 1);
  return [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, 10)
    .map(([name, count]) => `${name} ${Math.round((100 * count) / samples.length)}%`)
    .join(', ');
}

function functionName({ functionName, url }) {
  return url.startsWith('wasm:') ? 'WebAssembly' : functionName || '(anonymous)';
}
