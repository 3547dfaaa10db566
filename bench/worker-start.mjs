/**
 * Measures Worker cold starts: workerd's CPU time until the first response from a new Durable
 * Object, minus that of an empty Worker. Prints medians of alternating rounds. Requires Linux
 * (per-thread CPU time).
 *
 *     npm run build && npm ci --prefix test/runtimes
 *     node bench/worker-start.mjs [--rounds 9] [--json]
 *
 * `--against OTHER` alternates with another checkout, and measures only the database cases.
 */
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { freePort } from './support/free-port.mjs';
import { record } from './support/record.mjs';
import * as here from './support/workerd.mjs';

const NANOS_PER_MS = 1e6;
const SETTLE_MS = 300;

const HELLO = `export default { fetch: () => new Response('hello') };`;
const HELLO_OBJECT = `
export class QuorliteNode {
  constructor(ctx) { this.ctx = ctx; }
  fetch() { return Response.json([...this.ctx.storage.sql.exec('SELECT 1')]); }
}
export default {
  fetch: (request, env) => env.QUORLITE.get(env.QUORLITE.idFromName('node-1')).fetch(request),
};`;

const READ = { path: '/v1/query', sql: 'SELECT 1' };

/** The Workers to start, each with its first request. */
const KINDS = [
  { name: 'a Worker that says hello', code: HELLO, path: '/' },
  {
    name: 'with the .wasm modules in its bundle',
    code: `import './sqlite3.wasm';\n${HELLO}`,
    path: '/',
  },
  { name: 'with our script in its bundle, unused', code: HELLO, path: '/', script: true },
  { name: 'an object that says hello', code: HELLO_OBJECT, path: '/' },
  {
    name: 'an object with SQLite alone',
    entry: fileURLToPath(new URL('worker-start/engine-worker.js', import.meta.url)),
    path: '/',
  },
  { name: 'a database, first start, a read', ...READ },
  { name: 'a database, a later start, a read', ...READ, again: true },
  { name: 'a database, first start, a read by token', ...READ, token: 'a token for the test' },
  { name: 'a database, first start, a write', path: '/v1/execute', sql: 'CREATE TABLE t (a)' },
];

/** Removes Durable Object settings from the configuration of a Worker that has no objects. */
function withoutObjects(config, { code, script }) {
  if (!code?.endsWith(HELLO)) return config;
  const ours = '(name = "quorlite.js", esModule = embed "quorlite.js"),';
  return config
    .replace(/\(name = "worker.js"[^\n]*/, (main) => (script ? main + ours : main))
    .replace(/durableObjectNamespaces = \[[^\]]*\],/, '')
    .replace(/durableObjectStorage = [^\n]*/, '')
    .replace(/bindings = \[[^\]]*\],/, '')
    .replace(code === HELLO ? /\(name = "[^"]*\.wasm"[^\n]*/g : '', '');
}

/** CPU time of all threads of a process. */
function cpuMs(pid) {
  let nanos = 0;
  for (const task of readdirSync(`/proc/${pid}/task`)) {
    nanos += Number(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8').split(' ')[0]);
  }
  return nanos / NANOS_PER_MS;
}

/** Starts `kind` in `folder`, and returns the CPU and wall time until its first response. */
async function start(folder, kind) {
  const port = await freePort();
  const variables = kind.token ? { QUORLITE_SECRET_API: kind.token } : {};
  kind.checkout.configureWorker(folder, port, variables, (config) => withoutObjects(config, kind));
  const began = performance.now();
  const worker = here.startWorker(folder);
  try {
    const text = await firstResponse(`http://127.0.0.1:${port}${kind.path}`, kind);
    const wallMs = performance.now() - began;
    const used = cpuMs(worker.pid);
    // Also measure the background recompilation of hot code that follows the response.
    await sleep(SETTLE_MS);
    return { cpuMs: used, laterMs: cpuMs(worker.pid) - used, wallMs, text };
  } finally {
    await worker.end();
  }
}

async function firstResponse(url, { sql, token }) {
  for (;;) {
    const init = sql && {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        ...(token && { authorization: `Bearer ${token}` }),
      },
      body: JSON.stringify({ sql }),
    };
    const response = await fetch(url, init).catch(() => null);
    if (response?.ok) return await response.text();
    if (response !== null)
      throw new Error(`${url} returned ${response.status}: ${await response.text()}`);
    await sleep(2);
  }
}

function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

function flag(name) {
  const at = process.argv.indexOf(name);
  return at < 0 ? undefined : process.argv[at + 1];
}

async function kinds() {
  const other = flag('--against');
  if (other === undefined) return KINDS.map((kind) => ({ ...kind, checkout: here }));
  // Releases up to 0.4 have the second path.
  const helper = ['bench/support/workerd.mjs', 'bench/workerd.mjs']
    .map((path) => resolve(other, path))
    .find(existsSync);
  const otherCheckout = await import(pathToFileURL(helper).href);
  const [empty, ...rest] = KINDS;
  const databases = rest.filter(({ sql }) => sql !== undefined);
  return [
    { ...empty, checkout: here },
    ...databases.flatMap((kind) => [
      { ...kind, checkout: here },
      { ...kind, name: '  the other checkout', checkout: otherCheckout },
    ]),
  ];
}

const rounds = Number(flag('--rounds') ?? 9);
const runs = [];
const whole = await here.prepareWorker();
for (const kind of await kinds()) {
  const folder = await kind.checkout.prepareWorker({ script: kind.code, entry: kind.entry });
  if (kind.script) copyFileSync(join(whole, 'worker.js'), join(folder, 'quorlite.js'));
  runs.push({ kind, folder, cpu: [], later: [], wall: [] });
}
try {
  for (let round = 0; round < rounds; round++) {
    for (const { kind, folder, cpu, later, wall } of runs) {
      const data = join(folder, 'data');
      if (!kind.again || round === 0) rmSync(data, { recursive: true, force: true });
      mkdirSync(data, { recursive: true });
      if (kind.again && round === 0) await start(folder, kind);
      const seen = await start(folder, kind);
      cpu.push(seen.cpuMs);
      later.push(seen.laterMs);
      wall.push(seen.wallMs);
    }
  }
} finally {
  for (const folder of [whole, ...runs.map((run) => run.folder)])
    rmSync(folder, { recursive: true, force: true });
}
const empty = median(runs[0].cpu);
const results = runs.map(({ kind, cpu, later, wall }) => ({
  name: kind.name,
  cpuMs: median(cpu),
  overEmptyMs: median(cpu) - empty,
  ratio: median(cpu) / empty,
  laterMs: median(later),
  wallMs: median(wall),
}));
for (const { name, ...figures } of results) record(name, figures);
if (process.argv.includes('--json')) {
  process.stdout.write(`${JSON.stringify(results, null, 2)}\n`);
} else {
  const ms = (value) => `${value.toFixed(1)} ms`.padStart(10);
  process.stdout.write(
    `${'CPU time to the first response'.padEnd(42)}${'all'.padStart(10)}${'over empty'.padStart(12)}${'afterwards'.padStart(12)}${'wall time'.padStart(12)}${'× empty'.padStart(9)}\n`,
  );
  for (const { name, cpuMs, overEmptyMs, ratio, laterMs, wallMs } of results) {
    process.stdout.write(
      `${name.padEnd(42)}${ms(cpuMs)}  ${ms(overEmptyMs)}  ${ms(laterMs)}  ${ms(wallMs)}${ratio.toFixed(1).padStart(9)}\n`,
    );
  }
}
