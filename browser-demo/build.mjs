/**
 * Builds the demo and the manual as static files into `dist/demo`, or into `--out FOLDER`. `--serve [port]` also
 * serves them on the loopback address. Prints the gzipped sizes.
 */
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import { basename, dirname, extname, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { writeBundle } from '../scripts/bundle-browser.mjs';
import { PREVIOUS_SQLITE, WEB_SQLITE } from '../scripts/instrumented-sqlite.mjs';
import { chunksByProgram, importsOf } from '../scripts/startup-chunks.mjs';
import { buildDocs } from './docs.mjs';

const here = dirname(fileURLToPath(import.meta.url));
const root = join(here, '..');
const out = argument('--out') ?? join(root, 'dist', 'demo');
/** Each size includes static imports, and excludes SQLite. */
const MEASURED = [
  { name: 'demo page', files: ['index.html', 'page.css', 'page.js'] },
  { name: 'demo tab page', files: ['tabs.html', 'tabs.css', 'tabs.js'] },
  { name: 'demo tab worker', files: ['tabs-worker.js'] },
  { name: 'demo worker', files: ['worker.js'] },
];
/** The files to precache. The build appends its chunks. */
const FILES = [
  'index.html',
  'page.css',
  'page.js',
  'worker.js',
  'tabs.html',
  'tabs.css',
  'tabs.js',
  'tabs-worker.js',
  'sqlite3-hot.wasm',
  'sqlite3-cold.wasm',
  'trampolines.wasm',
];
const TYPES = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.png': 'image/png',
  '.wasm': 'application/wasm',
};

/** The static imports of each output file. */
const imports = new Map();

await buildDemo();
for (const { name, gzip } of MEASURED.map(measure))
  process.stdout.write(`${name}: ${gzip} bytes gzipped\n`);
if (process.argv.includes('--serve')) serveDemo(Number(argument('--serve') ?? 4180));
else process.stdout.write(`copy ${out} to any static host\n`);

/** The base URL of source links. Without one, the demo shows no source badges. */
function sourceUrl() {
  const url = argument('--source') ?? process.env.QUORLITE_SOURCE_URL ?? '';
  return url === '' || url.endsWith('/') ? url : `${url}/`;
}

function argument(flag) {
  const at = process.argv.indexOf(flag);
  return at < 0 ? undefined : process.argv[at + 1];
}

async function buildDemo() {
  if (existsSync(out) && readdirSync(out).length > 0 && !existsSync(join(out, 'tabs.html'))) {
    process.stderr.write(
      `${out} holds other files, and the build would delete them. Choose an empty folder.\n`,
    );
    process.exit(1);
  }
  rmSync(out, { recursive: true, force: true });
  mkdirSync(out, { recursive: true });
  copyFileSync(PREVIOUS_SQLITE, join(out, 'sqlite3-cold.wasm'));
  copyFileSync(WEB_SQLITE, join(out, 'sqlite3-hot.wasm'));
  copyFileSync(join(root, 'wasm', 'sqlite', 'trampolines.wasm'), join(out, 'trampolines.wasm'));
  copyFileSync(join(here, 'src', 'index.html'), join(out, 'index.html'));
  copyFileSync(join(here, 'src', 'tabs', 'tabs.html'), join(out, 'tabs.html'));
  buildDocs(root, out, sourceUrl());
  const shared = {
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    platform: 'browser',
    logLevel: 'warning',
    outdir: out,
    tsconfig: join(here, 'tsconfig.json'),
  };
  const split = { splitting: true, chunkNames: '[name]-[hash]', metafile: true };
  const builds = await Promise.all([
    build({
      ...shared,
      entryPoints: { page: join(here, 'src', 'page', 'main.tsx') },
      ...split,
      define: { SOURCE_URL: JSON.stringify(sourceUrl()) },
    }),
    build({
      ...shared,
      entryPoints: { tabs: join(here, 'src', 'tabs', 'main.tsx') },
      ...split,
    }),
    build({ ...shared, entryPoints: { page: join(here, 'src', 'page.css') } }),
    build({ ...shared, entryPoints: { docs: join(here, 'src', 'docs.css') } }),
    build({ ...shared, entryPoints: { tabs: join(here, 'src', 'tabs', 'tabs.css') } }),
  ]);
  for (const { metafile } of builds) {
    for (const [path, output] of Object.entries(metafile?.outputs ?? {})) {
      const name = basename(path);
      if (!FILES.includes(name)) FILES.push(name);
      const staticImports = output.imports.filter(({ kind }) => kind === 'import-statement');
      imports.set(
        name,
        staticImports.map(({ path }) => basename(path)),
      );
    }
  }
  await buildWorker('worker', join(here, 'src', 'sim', 'worker.ts'));
  await buildWorker('tabs-worker', join(here, 'src', 'tabs', 'worker.ts'));
  const version = createHash('sha256');
  for (const file of FILES) version.update(readFileSync(join(out, file)));
  await build({
    ...shared,
    format: 'iife',
    entryPoints: { offline: join(here, 'src', 'offline.ts') },
    define: {
      FILES: JSON.stringify(['./', ...FILES.map((file) => `./${file}`)]),
      VERSION: JSON.stringify(version.digest('hex').slice(0, 16)),
    },
  });
  writeFileSync(join(out, '.nojekyll'), '');
}

/** Rolldown can put a worker's startup code into one chunk, which compresses better than esbuild's many small ones. */
async function buildWorker(name, entry) {
  const codeSplitting = chunksByProgram((graph) => [importsOf([entry], graph)]);
  const output = { codeSplitting, sourcemap: false };
  for (const chunk of await writeBundle(out, { input: { [name]: entry }, output })) {
    if (!FILES.includes(chunk.fileName)) FILES.push(chunk.fileName);
    imports.set(chunk.fileName, chunk.imports);
  }
}

function measure({ name, files }) {
  const all = new Set(files);
  for (const file of all) for (const imported of imports.get(file) ?? []) all.add(imported);
  let bytes = 0;
  for (const file of all) bytes += gzipSync(readFileSync(join(out, file)), { level: 9 }).length;
  return { name, gzip: bytes };
}

function serveDemo(port) {
  const known = new Set(
    readdirSync(out, { recursive: true }).map((file) => file.replaceAll(sep, '/')),
  );
  const server = createServer((request, response) => {
    const path = new URL(request.url, 'http://localhost').pathname.slice(1) || 'index.html';
    if (!known.has(path) || !(extname(path) in TYPES)) {
      response.writeHead(404).end('not found');
      return;
    }
    response.writeHead(200, {
      'content-type': TYPES[extname(path)],
      'cache-control': 'no-cache',
    });
    response.end(readFileSync(join(out, path)));
  });
  server.listen(port, '127.0.0.1', () => {
    process.stdout.write(`the demo is at http://127.0.0.1:${server.address().port}/\n`);
  });
}
