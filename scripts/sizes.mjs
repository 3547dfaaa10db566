/**
 * Reports bundle sizes, minified and gzipped, beside those recorded in `sizes.json`. Exits with code 1 when a bundle
 * has grown by more than a fifth, which usually means an accidental import.
 *
 *     --verbose   also list the five largest inputs of each bundle (--all: every input)
 *     --update    record the current sizes
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { BROWSER_BUNDLES, BROWSER_OPTIONS } from './bundle-browser.mjs';
import { buildConsoleFiles } from './bundle-console.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const RECORDED = join(root, 'scripts', 'sizes.json');
const MAX_GROWTH = 0.2;

/** `code` is what a user would write, with source paths in place of the package name. */
const BUNDLES = [
  {
    name: 'SQL client',
    code: "export { connectSql } from './src/exports/client-sql.ts';",
    platform: 'browser',
    external: [],
  },
  {
    name: 'full client',
    code: "export * from './src/exports/client.ts';",
    platform: 'browser',
    external: [],
  },
  {
    name: 'browser node without SQLite',
    code: "export * from './src/runtime/browser/tabs/takeover.ts';",
    platform: 'browser',
    external: [],
  },
  {
    // ws and Hono's server are excluded because other runtimes have that functionality built in.
    name: 'Node.js node without SQLite',
    code: "export * from './src/exports/index.ts';",
    platform: 'node',
    external: ['ws', '@hono/node-server', '*.wasm'],
  },
];

/** Measures a bundle without its dynamic imports. */
async function measure({ name, code, platform, external }) {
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
    platform,
    external,
    logLevel: 'error',
  });
  return { name, ...sizeOf(result, /^<stdin>$/) };
}

/** The scripts of `dist/browser` that a web page loads before its first result, without SQLite. */
async function measurePage() {
  const options = { ...BROWSER_OPTIONS, ...BROWSER_BUNDLES[0], outdir: 'bundle' };
  const result = await build({ ...options, metafile: true, write: false });
  const entries = /(exports\/browser|browser\/tabs\/worker)\.ts$/;
  return { name: 'web page until the first result', ...sizeOf(result, entries) };
}

/** The gzipped size of the entries and their static imports, and their largest inputs. */
function sizeOf({ metafile: { outputs }, outputFiles }, entries) {
  const contents = new Map(outputFiles.map((file) => [relative(root, file.path), file]));
  const seen = new Set();
  for (const [path, { entryPoint }] of Object.entries(outputs)) {
    if (entries.test(entryPoint ?? '')) firstLoad(outputs, path, seen);
  }
  const loaded = [...seen];
  const largest = loaded
    .flatMap((path) => Object.entries(outputs[path].inputs))
    .map(([path, { bytesInOutput }]) => ({ path, bytes: bytesInOutput }))
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, process.argv.includes('--all') ? undefined : 5);
  let gzip = 0;
  for (const path of loaded) {
    const bytes = contents.get(path).contents;
    gzip += gzipSync(bytes, { level: 9 }).length;
  }
  return { gzip, largest };
}

/** Adds a file and its transitive static imports to `seen`. */
function firstLoad(outputs, entry, seen) {
  seen.add(entry);
  for (const { path, kind, external } of outputs[entry].imports) {
    if (kind === 'import-statement' && !external && !seen.has(path)) firstLoad(outputs, path, seen);
  }
}

/** The console's initial page, styles and scripts. The SQL editor loads on first input. */
async function measureConsole() {
  const { page, files, shell } = await buildConsoleFiles();
  const loaded = [Buffer.from(page), ...[...shell].map((name) => files.get(name))];
  const sum = (sizes) => sizes.reduce((total, size) => total + size, 0);
  const gzip = sum(loaded.map((bytes) => gzipSync(bytes, { level: 9 }).length));
  const largest = [...shell].map((path) => ({ path, bytes: files.get(path).length }));
  return { name: 'console', gzip, largest };
}

function measureDemo() {
  const out = mkdtempSync(join(tmpdir(), 'quorlite-demo-'));
  try {
    const args = [join(root, 'browser-demo', 'build.mjs'), '--out', out, '--json'];
    return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
  } finally {
    rmSync(out, { recursive: true, force: true });
  }
}

function kilobytes(bytes) {
  return `${(bytes / 1000).toFixed(1)} KB`.padStart(9);
}

const sizes = [];
for (const bundle of BUNDLES) sizes.push(await measure(bundle));
sizes.push(await measurePage(), await measureConsole(), ...measureDemo());

if (process.argv.includes('--update')) {
  const current = Object.fromEntries(sizes.map(({ name, gzip }) => [name, gzip]));
  writeFileSync(RECORDED, `${JSON.stringify(current, null, 2)}\n`);
}
const recorded = JSON.parse(readFileSync(RECORDED, 'utf8'));
const verbose = process.argv.includes('--verbose') || process.argv.includes('--all');
for (const { name, gzip, largest = [] } of sizes) {
  const growth = gzip / (recorded[name] ?? 0) - 1;
  const tooLarge = growth > MAX_GROWTH;
  const change = `${growth < 0 ? '' : '+'}${(growth * 100).toFixed(1)} %`;
  const verdict = tooLarge ? '  TOO LARGE: if intended, run npm run sizes -- --update' : '';
  process.stdout.write(`${name.padEnd(32)} ${kilobytes(gzip)} gzipped, ${change}${verdict}\n`);
  if (tooLarge) process.exitCode = 1;
  if (!tooLarge && !verbose) continue;
  for (const { path, bytes } of largest) process.stdout.write(`  ${kilobytes(bytes)}  ${path}\n`);
}
