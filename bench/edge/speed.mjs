/** Measures the request rates of `worker.js` in Miniflare, and profiles it. */
import assert from 'node:assert/strict';
import { on, once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { build } from 'esbuild';
import WebSocket from 'ws';
import { closedLoop, median } from '../support/closed-loop.mjs';
import { missedGoal, record } from '../support/record.mjs';

const { Miniflare } = createRequire(new URL('../../test/runtimes/package.json', import.meta.url))(
  'miniflare',
);

/** The sides of each comparison: Quorlite, the object's own SQLite, and D1. */
const COMPARISONS = {
  sql: ['quorlite', 'native', 'd1'],
  drizzle: ['quorlite-drizzle', 'native-drizzle', 'd1-drizzle'],
  socket: ['socket', 'native', 'd1'],
};
const SIDES = new Set(Object.values(COMPARISONS).flat());
/** `goal` is the ratio of `sql` to the object's own SQLite. */
const LOADS = [
  { task: 'read', clients: 1, goal: 0.6 },
  { task: 'read', clients: 16, goal: 0.6 },
  { task: 'write', clients: 1, goal: 0.6 },
  { task: 'write', clients: 16, goal: 1 },
];

async function withWorker(isProfiled, work) {
  const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-edge-'));
  await build({
    entryPoints: [join(import.meta.dirname, 'worker.js')],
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
  const miniflare = new Miniflare({
    cf: false,
    host: '127.0.0.1',
    ...(isProfiled && { inspectorPort: 0 }),
    // Bypasses Miniflare's own entry Worker.
    unsafeDirectSockets: [{ host: '127.0.0.1' }],
    compatibilityDate: '2026-04-01',
    modulesRoot: folder,
    modules: [
      { type: 'ESModule', path: join(folder, 'index.js') },
      ...wasm.map((name) => ({ type: 'CompiledWasm', path: join(folder, name) })),
    ],
    bindings: { QUORLITE_LOG: 'error', QUORLITE_SECRET_API: 'a-token-for-the-benchmark' },
    d1Databases: ['D1'],
    d1Persist: join(folder, 'd1'),
    durableObjects: {
      QUORLITE: { className: 'Database', useSQLite: true, unsafePreventEviction: true },
      NATIVE: { className: 'Native', useSQLite: true, unsafePreventEviction: true },
    },
    durableObjectsPersist: join(folder, 'objects'),
  });
  // workerd closes a connection that is idle for 5 s, which could fail the request that reuses it.
  const agent = new Agent({ keepAlive: true, timeout: 2000 });
  try {
    const url = await miniflare.unsafeGetDirectURL();
    async function call(path) {
      const [response] = await once(get(url + path, { agent }), 'response');
      const body = await text(response);
      if (response.statusCode !== 200) throw new Error(`${path}: ${body.slice(0, 500)}`);
      return JSON.parse(body);
    }
    async function rate(path, clients, ms) {
      const end = performance.now() + ms;
      const result = await closedLoop(
        clients,
        () => call(path),
        (now) => now < end,
      );
      return result.rate;
    }
    await call('create');
    for (const side of SIDES) {
      await call(`${side}/write`);
      assert.deepEqual(await call(`${side}/read`), [{ id: 1, v: 'x'.repeat(100) }]);
    }
    await work({ call, rate, miniflare });
  } finally {
    agent.destroy();
    await miniflare.dispose();
    rmSync(folder, { recursive: true, force: true });
  }
}

function report({ task, clients, goal }, rounds) {
  for (const [name, [ours, native, d1]] of Object.entries(COMPARISONS)) {
    const rate = median(rounds.map((round) => round[ours]));
    const toNative = median(rounds.map((round) => round[ours] / round[native]));
    const toD1 = median(rounds.map((round) => round[ours] / round[d1]));
    const label = `${name} ${task} ${clients}`;
    record(label, { rate, toNative, toD1 });
    console.log(
      `${label.padEnd(17)}${rate.toFixed(0).padStart(6)}/s, ${toNative.toFixed(2)} of the object's SQLite, ${toD1.toFixed(2)} of local D1`,
    );
    if (name === 'sql' && toNative < goal) missedGoal();
  }
}

export function measureSpeed({ rounds, ms, warmMs }) {
  return withWorker(false, async ({ call, rate }) => {
    record('rows native', { rows: await call('rows') });
    for (const side of SIDES) {
      for (const task of ['write', 'read']) await rate(`${side}/${task}`, 4, warmMs);
    }
    for (const load of LOADS) {
      const results = [];
      while (results.length < rounds) {
        const round = {};
        for (const side of SIDES)
          round[side] = await rate(`${side}/${load.task}`, load.clients, ms);
        results.push(round);
      }
      report(load, results);
    }
  });
}

export function profile(path, { clients, ms, warmMs }) {
  return withWorker(true, async ({ rate, miniflare }) => {
    await rate(path, clients, warmMs);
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
    await rate(path, clients, ms);
    const result = await send('Profiler.stop');
    inspector.terminate();
    const file = join(mkdtempSync(join(tmpdir(), 'quorlite-profile-')), 'edge.cpuprofile');
    writeFileSync(file, JSON.stringify(result.profile));
    console.log(`Wrote ${result.profile.samples.length} samples to ${file}`);
  });
}
