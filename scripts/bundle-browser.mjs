/**
 * Bundles `dist/browser`, a self-contained directory for any static file server: the entry point as
 * a module and as a classic script, the worker scripts, the sql.js engine and the .wasm files.
 */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { readInlined } from './inline-constants.mjs';
import { INSTRUMENTED_SQLITE } from './instrumented-sqlite.mjs';
import { lineMap } from './line-map.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const require = createRequire(import.meta.url);

const ENGINE_FILES = [
  join(root, 'wasm/sqlite/trampolines.wasm'),
  require.resolve('sql.js/dist/sql-wasm.wasm'),
  join(root, 'wasm/sqljs/bridge.wasm'),
];

const PAGE = join(root, 'src/exports/browser.ts');
const WORKER = join(root, 'src/runtime/browser/tabs/worker-handler.ts');
const WORKER_LOADER = join(root, 'src/runtime/browser/tabs/worker-loader.ts');

const NAMES_ENGINE_FILES = /(wasm[\\/]load[\\/]browser|exports[\\/]sqljs-fetch)\.ts$/;

/** Inlines constants, and rewrites the URLs of the .wasm files, which are next to the bundle. */
function prepareSource(path) {
  const text = readInlined(path);
  if (!NAMES_ENGINE_FILES.test(path)) return text;
  const rewritten = text.replace(/URL\('[./]+(wasm\/)?(sqlite|sqljs)\//g, "URL('./");
  if (rewritten === text) throw new Error(`${path} does not name the engine's files`);
  return rewritten;
}

const SOURCES = {
  name: 'sources',
  load: (path) => (path.endsWith('.ts') ? prepareSource(path) : null),
};

/**
 * Puts the modules that every start needs into three chunks: the page's, the worker's and their common one. By default,
 * each dynamic import would split them further, and small files compress badly.
 */
function startupChunks() {
  let imports;
  function name(id, graph) {
    imports ??= [PAGE, WORKER].map((entry) => staticImports(entry, graph));
    const [inPage, inWorker] = imports.map((modules) => modules.has(id));
    if (inPage) return inWorker ? 'common' : 'page';
    return inWorker || id === WORKER ? 'node' : null;
  }
  return { groups: [{ name }], includeDependenciesRecursively: false };
}

function staticImports(entry, graph) {
  const found = new Set(graph.getModuleInfo(entry).importedIds);
  for (const id of found) {
    for (const imported of graph.getModuleInfo(id).importedIds) found.add(imported);
  }
  return found;
}

const BUNDLES = [
  // The page and its worker are built together, so that they download their common code once.
  { input: { quorlite: PAGE, worker: WORKER_LOADER }, output: { codeSplitting: startupChunks() } },
  {
    input: { 'reader-thread': 'src/runtime/browser/reader-thread.ts' },
    output: { codeSplitting: true },
  },
  { input: { sqljs: 'src/exports/sqljs-fetch.ts' } },
  { input: { encryption: 'src/runtime/browser/encryption/encrypted-storage.ts' } },
  {
    input: { 'quorlite.iife': PAGE },
    // A classic script has no `import.meta.url`.
    define: { 'import.meta.url': 'QUORLITE_SCRIPT_URL' },
    output: {
      format: 'iife',
      name: 'Quorlite',
      strict: true,
      sourcemap: false,
      postBanner:
        'var QUORLITE_SCRIPT_URL=globalThis.document?.currentScript?.src??globalThis.location.href;',
    },
  },
];

async function writeBundle(folder, { input, define = {}, output }) {
  const result = await build({
    cwd: root,
    input,
    platform: 'browser',
    // With the project's settings, an import of only inlined constants would remain.
    tsconfig: false,
    transform: { target: 'es2022', define },
    preserveEntrySignatures: 'allow-extension',
    plugins: [SOURCES],
    checks: { pluginTimings: false },
    write: false,
    output: {
      dir: folder,
      codeSplitting: false,
      chunkFileNames: 'part-[hash].js',
      hashCharacters: 'base36',
      // A classic script is decoded with the page's encoding.
      minify: { compress: { target: 'es2022' }, mangle: true, codegen: { asciiOnly: true } },
      comments: { legal: true, annotation: false, jsdoc: false },
      sourcemap: true,
      ...output,
    },
  });
  for (const { fileName, code, source } of result.output)
    writeFileSync(join(folder, fileName), code ?? lineMap(source));
}

export async function bundleForBrowsers(folder) {
  mkdirSync(folder, { recursive: true });
  await Promise.all(BUNDLES.map((bundle) => writeBundle(folder, bundle)));
  writeSqlite(folder);
  for (const path of ENGINE_FILES) copyFileSync(path, join(folder, basename(path)));
}

/**
 * Writes SQLite under the two file names of Quorlite 0.1 and 0.2, which applications copy and precache (decision 0020).
 * The first file is the complete module. The second is an empty module that nothing loads.
 */
function writeSqlite(folder) {
  copyFileSync(INSTRUMENTED_SQLITE, join(folder, 'sqlite3-hot.wasm'));
  writeFileSync(join(folder, 'sqlite3-cold.wasm'), '\0asm\x01\0\0\0');
}
