/**
 * Bundles the library and the CLI for Node.js, Deno and Bun into `dist/node`. Loading hundreds of
 * modules one by one would take a third of a node's startup time. All entry points are built
 * together so that they share classes, and `instanceof` works across them.
 */
import { chmodSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { withSharedFiles } from './engine-files.mjs';
import { lineMap } from './line-map.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

const THREAD = 'src/runtime/servers/reader-thread.ts';

const ENTRIES = {
  index: 'src/exports/index.ts',
  deno: 'src/exports/deno.ts',
  bun: 'src/exports/bun.ts',
  client: 'src/exports/client-node.ts',
  'client-http': 'src/exports/client-http.ts',
  'client-sql': 'src/exports/client-sql.ts',
  drizzle: 'src/exports/drizzle.ts',
  'drizzle-v1': 'src/exports/drizzle-v1.ts',
  kysely: 'src/exports/kysely.ts',
  prisma: 'src/exports/prisma.ts',
  d1: 'src/exports/d1.ts',
  sqlite3: 'src/exports/sqlite3.ts',
  'better-sqlite3': 'src/exports/better-sqlite3.ts',
  'node-sqlite': 'src/exports/node-sqlite.ts',
  'bun-sqlite': 'src/exports/bun-sqlite.ts',
  register: 'src/exports/register.ts',
  sqljs: 'src/exports/sqljs.ts',
  tracing: 'src/exports/tracing.ts',
  'reader-thread': THREAD,
  'driver-thread': 'src/drivers/thread/worker.ts',
  quorlite: 'src/cli/main.ts',
};

/**
 * `runtime/servers/engine.ts` hides its import of sql.js from users' bundlers. This bundle must
 * follow it.
 */
const HIDDEN_IMPORT = 'import(/* @vite-ignore */ address)';

/** Text replacements for individual modules. */
const REPLACEMENTS = {
  'src/runtime/servers/engine.js': [HIDDEN_IMPORT, "import('../../../wasm/load/sqljs-node.ts')"],
  'src/runtime/servers/reader-threads.js': [
    "'./reader-thread.js'",
    "'../../../node/reader-thread.js'",
  ],
  'src/drivers/thread/start.js': ["'./worker.js'", "'../../../node/driver-thread.js'"],
};

/**
 * Makes `import.meta.url` in each module refer to its unbundled location in `dist`, so that it
 * finds neighbouring files. The fallback URL is for programs that are rebundled as CommonJS, which
 * have no such files.
 */
const MODULE_URLS = {
  name: 'places',
  setup({ onLoad }) {
    onLoad({ filter: /[\\/](src|wasm)[\\/].*\.ts$/ }, async ({ path }) => {
      const text = await readFile(path, 'utf8');
      const module = relative(root, path).replaceAll(sep, '/').replace(/\.ts$/, '.js');
      const [from, to] = REPLACEMENTS[module] ?? ['', ''];
      if (!text.includes(from)) throw new Error(`${path} does not say ${from}`);
      const url = `new URL('../${module}', import.meta.url ?? 'file:///nowhere/').href`;
      const contents = withSharedFiles(text, module)
        .replace(from, to)
        .replaceAll('import.meta.url', url);
      return { contents, loader: 'ts' };
    });
  },
};

/**
 * Embeds the engine and the thread script as base64, in a module that single-file bundles load when
 * those files are missing.
 */
const EMBEDDED = {
  name: 'embedded',
  setup({ onLoad, onEnd }) {
    let isFilled = false;
    onEnd(() => {
      if (!isFilled) throw new Error('no module has a place for the files of the package');
    });
    onLoad({ filter: /[\\/]servers[\\/]embedded-files\.ts$/ }, async ({ path }) => {
      const text = await readFile(path, 'utf8');
      const empty = '} = {};';
      if (!text.includes(empty)) throw new Error(`${path} has no place for the files`);
      const sqlite = join(root, 'dist', 'wasm', 'sqlite');
      const files = {
        'sqlite3.wasm': await readFile(join(sqlite, 'sqlite3.wasm')),
        'trampolines.wasm': await readFile(join(sqlite, 'trampolines.wasm')),
        'reader-thread.js': await bundleThread(),
      };
      const texts = Object.entries(files).map(([name, content]) => [
        name,
        gzipSync(content, { level: 9 }).toString('base64'),
      ]);
      isFilled = true;
      const filled = `} = ${JSON.stringify(Object.fromEntries(texts))};`;
      return { contents: text.replace(empty, () => filled), loader: 'ts' };
    });
  },
};

async function bundleThread() {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: [THREAD],
    write: false,
    bundle: true,
    minify: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    logLevel: 'error',
  });
  return outputFiles[0].contents;
}

/**
 * esbuild turns top-level constants and classes into `var`, which V8 reloads and checks at each
 * use. This restores `const` for capitalized names, which are never reassigned.
 */
function withConstants(text) {
  return text.replace(/^var (?=[A-Z]\w* = |\[[A-Z])/gm, 'const ');
}

/** `folder` must be a direct child of `dist`. */
export async function bundleForNode(folder) {
  const { outputFiles } = await build({
    absWorkingDir: root,
    write: false,
    entryPoints: Object.fromEntries(
      Object.entries(ENTRIES).filter(([, path]) => existsSync(join(root, path))),
    ),
    outdir: folder,
    chunkNames: 'part-[hash]',
    bundle: true,
    splitting: true,
    sourcemap: true,
    sourcesContent: false,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    packages: 'external',
    alias: { 'drizzle-orm-1': 'drizzle-orm' },
    logLevel: 'error',
    plugins: [EMBEDDED, MODULE_URLS],
  });
  mkdirSync(folder, { recursive: true });
  for (const { path, text } of outputFiles) {
    writeFileSync(path, path.endsWith('.js') ? withConstants(text) : lineMap(text));
  }
  chmodSync(join(folder, 'quorlite.js'), 0o755);
}
