/**
 * Bundle sizes against their budgets: what a user's bundler makes of the package, minified and gzipped. Prints a table,
 * or JSON with `--json`; exit code 1 when a budget is exceeded.
 */
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { BROWSER_BUNDLES, BROWSER_OPTIONS, FIRST_SCRIPTS, tightened } from './bundle-browser.mjs';
import { buildConsoleFiles } from './bundle-console.mjs';
import { buildInFewParts } from './fewer-parts.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const KB = 1000;
const CONSOLE_BUDGET = 40 * KB;
const PAGE_BUDGET = 175 * KB;

/** Budgets hold what is reached today; the goals stand in `docs/roadmap.md`. What is bundled: `code` as a user would write it, with the package's sources in place of its name. */
const BUNDLES = [
  {
    name: 'SQL client',
    code: "export { connectSql } from './src/exports/client-sql.ts';",
    platform: 'browser',
    external: [],
    budget: 7.3 * KB,
  },
  {
    name: 'client with everything',
    code: "export * from './src/exports/client.ts';",
    platform: 'browser',
    external: [],
    budget: 31 * KB,
  },
  {
    name: 'node in a browser, no SQLite',
    code: "export * from './src/runtime/browser/tabs/takeover.ts'; export * from './src/runtime/browser/open-member.ts';",
    platform: 'browser',
    external: [],
    budget: 136 * KB,
  },
  {
    name: 'observer in a browser, no SQLite',
    code: "export * from './src/runtime/browser/tabs/takeover.ts'; export * from './src/runtime/browser/open-observer.ts';",
    platform: 'browser',
    external: [],
    budget: 155 * KB,
  },
  {
    // SQLite is a file of its own; ws and hono's server are Node's sockets, which other runtimes have built in.
    name: 'node without SQLite',
    code: "export * from './src/exports/index.ts';",
    platform: 'node',
    external: ['ws', '@hono/node-server', '*.wasm'],
    budget: 264 * KB,
  },
];

/** One bundle as it loads at first, without what is loaded on demand. */
async function measure({ name, code, platform, external, budget }) {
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
  return { name, budget, ...sizeOf(result, /^<stdin>$/, budget) };
}

/** The scripts of a page from `dist/browser` until its node has answered; SQLite comes beside them. */
async function measurePage() {
  const options = { ...BROWSER_OPTIONS, ...BROWSER_BUNDLES[0], outdir: 'bundle' };
  const result = await buildInFewParts({ ...options, metafile: true, write: false }, FIRST_SCRIPTS);
  const files = new Map(result.outputFiles.map((file) => [relative(root, file.path), file]));
  for (const [path, text] of tightened(result.metafile.outputs, (one) => files.get(one).text)) {
    files.get(path).contents = Buffer.from(text);
  }
  const name = 'page until a node answers';
  return { name, budget: PAGE_BUDGET, ...sizeOf(result, FIRST_SCRIPTS, PAGE_BUDGET) };
}

/** Raw and gzipped bytes of entries with all that comes with them, and their largest inputs. */
function sizeOf({ metafile: { outputs }, outputFiles }, entries, budget) {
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
  let minified = 0;
  let gzip = 0;
  for (const path of loaded) {
    const bytes = contents.get(path).contents;
    minified += bytes.length;
    gzip += gzipSync(bytes, { level: 9 }).length;
  }
  return { minified, gzip, ok: gzip <= budget, largest };
}

/** A file and all that it imports, but for what is imported on demand. */
function firstLoad(outputs, entry, seen) {
  seen.add(entry);
  for (const { path, kind, external } of outputs[entry].imports) {
    if (kind === 'import-statement' && !external && !seen.has(path)) firstLoad(outputs, path, seen);
  }
}

/** What a browser gets before the console shows anything: page, style and script; the SQL editor comes when somebody types. */
async function measureConsole() {
  const { page, files, shell } = await buildConsoleFiles();
  const loaded = [Buffer.from(page), ...[...shell].map((name) => files.get(name))];
  const sum = (sizes) => sizes.reduce((total, size) => total + size, 0);
  const gzip = sum(loaded.map((bytes) => gzipSync(bytes, { level: 9 }).length));
  const largest = [...shell].map((path) => ({ path, bytes: files.get(path).length }));
  return {
    name: 'console, as it opens',
    minified: sum(loaded.map((bytes) => bytes.length)),
    gzip,
    budget: CONSOLE_BUDGET,
    ok: gzip <= CONSOLE_BUDGET,
    largest,
  };
}

const sizes = [];
for (const bundle of BUNDLES) sizes.push(await measure(bundle));
sizes.push(await measurePage(), await measureConsole());
if (process.argv.includes('--json')) {
  process.stdout.write(`${JSON.stringify(sizes, null, 2)}\n`);
} else {
  const kb = (bytes) => `${(bytes / KB).toFixed(1)} KB`.padStart(9);
  for (const { name, minified, gzip, budget, ok, largest } of sizes) {
    const verdict = ok ? 'ok' : 'TOO LARGE';
    process.stdout.write(
      `${name.padEnd(24)} minified ${kb(minified)}  gzip ${kb(gzip)}  budget ${kb(budget)}  ${verdict}\n`,
    );
    if (process.argv.includes('--verbose') || process.argv.includes('--all') || !ok) {
      for (const { path, bytes } of largest) process.stdout.write(`  ${kb(bytes)}  ${path}\n`);
    }
  }
}
process.exitCode = sizes.every(({ ok }) => ok) ? 0 : 1;
