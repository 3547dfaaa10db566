/** Bundles, configures and starts a Worker on workerd. */
import { spawn } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { PREVIOUS_SQLITE, WEB_SQLITE } from '../../scripts/instrumented-sqlite.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '../..');
const WORKERD = join(ROOT, 'test/runtimes/node_modules/workerd/bin/workerd');
const WASM = [WEB_SQLITE, PREVIOUS_SQLITE, join(ROOT, 'wasm/sqlite/trampolines.wasm')];
/** The sources import the previous engine as a module, like a bundle of Wrangler. */
const PREVIOUS_MODULE = '(name = "sqlite3-cold.wasm", wasm = embed "sqlite3-cold.wasm")';

const wasmAsModules = {
  name: 'wasm as modules',
  setup(context) {
    context.onResolve({ filter: /\.wasm$/ }, ({ path }) => ({
      path: `./${basename(path)}`,
      external: true,
    }));
  },
};

/** Creates a directory for workerd with `script`, or with the bundle of `entry`. */
export async function prepareWorker({ script, entry = join(ROOT, 'worker/index.js') } = {}) {
  const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-workerd-'));
  for (const path of WASM) copyFileSync(path, join(folder, basename(path)));
  if (script !== undefined) {
    writeFileSync(join(folder, 'worker.js'), script);
    return folder;
  }
  await build({
    entryPoints: [entry],
    alias: { 'quorlite/worker': join(ROOT, 'src/exports/worker.ts') },
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2023',
    conditions: ['workerd', 'worker'],
    outfile: join(folder, 'worker.js'),
    logLevel: 'error',
    plugins: [wasmAsModules],
  });
  return folder;
}

/** Writes the repository's configuration with this port and these text bindings. */
export function configureWorker(folder, port, variables, edit = (config) => config) {
  const bindings = Object.entries({ QUORLITE_LOG: 'silent', ...variables })
    .map(([name, text]) => `(name = "${name}", text = "${text}"),`)
    .join('');
  const config = readFileSync(join(ROOT, 'worker/workerd.capnp'), 'utf8')
    .replace('127.0.0.1:8787', `127.0.0.1:${port}`)
    .replace('(name = "sqlite3.wasm"', (next) => `${PREVIOUS_MODULE}, ${next}`)
    .replace('bindings = [', `bindings = [${bindings}`);
  writeFileSync(join(folder, 'workerd.capnp'), edit(config));
}

/** Starts workerd in `folder`; `end` kills it. */
export function startWorker(folder, flags = []) {
  const child = spawn(WORKERD, ['serve', '--experimental', ...flags, 'workerd.capnp'], {
    cwd: folder,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const ended = new Promise((resolve) => child.once('exit', resolve));
  const end = async () => {
    child.kill('SIGKILL');
    await ended;
  };
  return { pid: child.pid, end };
}
