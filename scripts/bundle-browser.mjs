/**
 * Bundles for browsers, to be served from any static file server: `dist/browser/` holds the entry as a module and as a
 * plain script, the script of the node's worker, the second engine, and the engines' files. Everything refers to its
 * neighbours.
 */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const require = createRequire(import.meta.url);

const ENGINE_FILES = [
  join(root, 'wasm/sqlite/trampolines.wasm'),
  require.resolve('sql.js/dist/sql-wasm.wasm'),
  join(root, 'wasm/sqljs/bridge.wasm'),
];

/** The engines' files stand beside the bundle, not in folders of their own. */
const NEIGHBOURS = {
  name: 'neighbours',
  setup({ onLoad }) {
    onLoad(
      { filter: /(wasm[\\/]load[\\/]browser|exports[\\/]sqljs-fetch)\.ts$/ },
      async ({ path }) => {
        const text = await readFile(path, 'utf8');
        const contents = text.replace(/URL\('[./]+(wasm\/)?(sqlite|sqljs)\//g, "URL('./");
        if (contents === text) throw new Error(`${path} does not name the engine's files`);
        return { contents, loader: 'ts' };
      },
    );
  },
};

/** A plain script has no address of its own but the one of its element. */
const SCRIPT_URL = {
  define: { 'import.meta.url': 'QUORLITE_SCRIPT_URL' },
  banner: {
    js: 'var QUORLITE_SCRIPT_URL=globalThis.document?.currentScript?.src??globalThis.location.href;',
  },
};

/** In parts: what few need is loaded when it is needed. */
const IN_PARTS = { format: 'esm', splitting: true, chunkNames: 'part-[hash]' };

/** What is built. A page and its worker share what both need: the browser has it when the worker asks. */
export const BROWSER_BUNDLES = [
  {
    entryPoints: {
      quorlite: 'src/exports/browser.ts',
      worker: 'src/runtime/browser/tabs/worker.ts',
    },
    ...IN_PARTS,
  },
  { entryPoints: { 'reader-thread': 'src/runtime/browser/reader-thread.ts' }, ...IN_PARTS },
  { entryPoints: { sqljs: 'src/exports/sqljs-fetch.ts' }, format: 'esm' },
  {
    entryPoints: { 'quorlite.iife': 'src/exports/browser.ts' },
    format: 'iife',
    globalName: 'Quorlite',
    ...SCRIPT_URL,
  },
];

/** Options of esbuild for a script that runs in browsers. */
export const BROWSER_OPTIONS = {
  absWorkingDir: root,
  bundle: true,
  minify: true,
  target: 'es2022',
  platform: 'browser',
  logLevel: 'error',
  plugins: [NEIGHBOURS],
};

/** Builds the bundles into `folder` and puts the engine's files beside them. */
export async function bundleForBrowsers(folder) {
  mkdirSync(folder, { recursive: true });
  const options = { ...BROWSER_OPTIONS, outdir: folder, sourcemap: true };
  await Promise.all(BROWSER_BUNDLES.map((bundle) => build({ ...options, ...bundle })));
  writeSqlite(folder);
  for (const path of ENGINE_FILES) copyFileSync(path, join(folder, basename(path)));
}

/**
 * Writes SQLite under the two file names of Quorlite 0.1 and 0.2, which applications copy and precache (decision 0020).
 * The first file is the complete module. The second is an empty module that nothing loads.
 */
export function writeSqlite(folder) {
  const sqlite = require.resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
  copyFileSync(sqlite, join(folder, 'sqlite3-hot.wasm'));
  writeFileSync(join(folder, 'sqlite3-cold.wasm'), '\0asm\x01\0\0\0');
}
