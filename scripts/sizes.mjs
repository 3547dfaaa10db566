/**
 * Reports the sizes of bundles of the current `dist`, minified and gzipped. Exits with code 1 when one exceeds its limit in
 * `size-budgets.mjs`.
 *
 *     --verbose   also list the five largest inputs of each bundle (--all: every input)
 */
import { readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { budgetBytes, gzippedBytes } from './size-budgets.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

const PREVIOUS = 'sqlite3-cold';

const BUNDLES = [
  { name: 'SQL client', code: "export { connectSql } from 'quorlite/client/sql';" },
  { name: 'full client', code: "export * from 'quorlite/client';" },
  {
    name: 'Worker',
    code: "export { default, QuorliteNode } from './worker/index.js';",
    conditions: ['workerd', 'worker'],
    external: ['cloudflare:*'],
    loader: { '.wasm': 'copy' },
    // A Worker is deployed whole, with the code that it imports dynamically.
    splitting: false,
  },
];

/** Measures a bundle without its dynamic imports. */
async function measure({ name, code, ...options }) {
  const result = await build({
    stdin: { contents: code, resolveDir: root, loader: 'ts' },
    absWorkingDir: root,
    bundle: true,
    minify: true,
    write: false,
    metafile: true,
    format: 'esm',
    splitting: true,
    outdir: 'bundle',
    target: 'es2023',
    ...options,
    logLevel: 'error',
  });
  return { name, ...sizeOf(result, /^<stdin>$/) };
}

/** The files of `dist/browser` that a web page loads before its first result. */
function measurePage() {
  const read = (name) => readFileSync(join(root, 'dist', 'browser', name));
  // The worker always runs its dynamic import.
  const [workerCode] = /part-\w+\.js/.exec(read('worker.js'));
  const scripts = new Set(['quorlite.js', 'worker.js', workerCode]);
  for (const script of scripts) {
    const imports = String(read(script)).matchAll(/(?:from|import)"\.\/(part-\w+\.js)"/g);
    for (const [, name] of imports) scripts.add(name);
  }
  const files = [...scripts, 'sqlite3-hot.wasm', 'trampolines.wasm'];
  return { name: 'web page', gzip: gzippedBytes(files.map(read)) };
}

/** The gzipped size of the entries and their static imports, and their largest inputs. */
function sizeOf({ metafile: { outputs }, outputFiles }, entries) {
  const contents = new Map(outputFiles.map((file) => [relative(root, file.path), file]));
  const seen = new Set();
  for (const [path, { entryPoint }] of Object.entries(outputs)) {
    if (entries.test(entryPoint ?? '')) firstLoad(outputs, path, seen);
  }
  const loaded = [...seen].filter((path) => !path.includes(PREVIOUS));
  const largest = loaded
    .flatMap((path) => Object.entries(outputs[path].inputs))
    .map(([path, { bytesInOutput }]) => ({ path, bytes: bytesInOutput }))
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, process.argv.includes('--all') ? undefined : 5);
  const gzip = gzippedBytes(loaded.map((path) => contents.get(path).contents));
  return { gzip, largest };
}

/** Adds a file and its transitive static imports to `seen`. */
function firstLoad(outputs, entry, seen) {
  seen.add(entry);
  for (const { path, kind, external } of outputs[entry].imports) {
    if (kind === 'import-statement' && !external && !seen.has(path)) firstLoad(outputs, path, seen);
  }
}

function kilobytes(bytes) {
  return `${(bytes / 1000).toFixed(1)} KB`.padStart(9);
}

const sizes = [];
for (const bundle of BUNDLES) sizes.push(await measure(bundle));
sizes.push(measurePage());

const verbose = process.argv.includes('--verbose') || process.argv.includes('--all');
for (const { name, gzip, largest = [] } of sizes) {
  const budget = budgetBytes(name);
  const tooLarge = gzip > budget;
  const verdict = tooLarge ? '  TOO LARGE' : '';
  process.stdout.write(`${name.padEnd(28)} ${kilobytes(gzip)} of ${kilobytes(budget)}${verdict}\n`);
  if (tooLarge) process.exitCode = 1;
  if (!tooLarge && !verbose) continue;
  for (const { path, bytes } of largest) process.stdout.write(`  ${kilobytes(bytes)}  ${path}\n`);
}
