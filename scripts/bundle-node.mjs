/**
 * Bundles for Node.js, Deno and Bun into `dist/node`: what the package's name and its command lead to there. A node is some
 * 250 modules, and a runtime that finds, reads and compiles them one by one spends a third of a start on that. All entries
 * are built together, so that an error from one of them is an instance of the class that another one exports.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { withSharedFiles } from './engine-files.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

/** What a thread for long reads runs. */
const THREAD = 'src/runtime/servers/reader-thread.ts';

/** Names in `dist/node` with their sources. */
const ENTRIES = {
  index: 'src/exports/index.ts',
  deno: 'src/exports/deno.ts',
  bun: 'src/exports/bun.ts',
  client: 'src/exports/client-node.ts',
  'client-http': 'src/exports/client-http.ts',
  'client-sql': 'src/exports/client-sql.ts',
  drizzle: 'src/exports/drizzle.ts',
  kysely: 'src/exports/kysely.ts',
  prisma: 'src/exports/prisma.ts',
  d1: 'src/exports/d1.ts',
  sqljs: 'src/exports/sqljs.ts',
  tracing: 'src/exports/tracing.ts',
  'reader-thread': THREAD,
  quorlite: 'src/cli/main.ts',
};

/** How `runtime/servers/engine.ts` loads the second engine, which bundles of users are not to follow; this one is. */
const HIDDEN = 'import(/* @vite-ignore */ address)';

/** What single modules say otherwise in a bundle. */
const CHANGED = {
  'src/runtime/servers/engine.js': [HIDDEN, "import('../../../wasm/load/sqljs-node.ts')"],
  'src/runtime/servers/reader-threads.js': [
    "'./reader-thread.js'",
    "'../../../node/reader-thread.js'",
  ],
};

/**
 * Code looks for files beside itself: each module goes on saying where it stands in the build, not where its bundle is. In
 * a program that a bundler made CommonJS nobody knows, and no file is there.
 */
const PLACES = {
  name: 'places',
  setup({ onLoad }) {
    onLoad({ filter: /[\\/](src|wasm)[\\/].*\.ts$/ }, async ({ path }) => {
      const text = await readFile(path, 'utf8');
      const module = relative(root, path).replaceAll(sep, '/').replace(/\.ts$/, '.js');
      const [from, to] = CHANGED[module] ?? ['', ''];
      if (!text.includes(from)) throw new Error(`${path} does not say ${from}`);
      const place = `new URL('../${module}', import.meta.url ?? 'file:///nowhere/').href`;
      const contents = withSharedFiles(text, module)
        .replace(from, to)
        .replaceAll('import.meta.url', place);
      return { contents, loader: 'ts' };
    });
  },
};

/** The files that a program needs which a bundler made one file of, as text in a module that is loaded when they are not there. */
const EMBEDDED = {
  name: 'embedded',
  setup({ onLoad, onEnd }) {
    let isFilled = false;
    onEnd(() => {
      if (!isFilled) throw new Error('no module has a place for the files of the package');
    });
    onLoad({ filter: /[\\/]servers[\\/]embedded\.ts$/ }, async ({ path }) => {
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

/** The module of a thread, alone. */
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

/** esbuild makes a `var` of every constant and class, which V8 then loads and checks at each use. Only those begin with a capital. */
function withConstants(text) {
  return text.replace(/^var (?=[A-Z]\w* = |\[[A-Z])/gm, 'const ');
}

/** Builds the bundles into `folder`, which must be one below `dist`. */
export async function bundleForNode(folder) {
  const { outputFiles } = await build({
    absWorkingDir: root,
    write: false,
    entryPoints: ENTRIES,
    outdir: folder,
    chunkNames: 'part-[hash]',
    bundle: true,
    splitting: true,
    sourcemap: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    packages: 'external',
    logLevel: 'error',
    plugins: [EMBEDDED, PLACES],
  });
  mkdirSync(folder, { recursive: true });
  for (const { path, text } of outputFiles) {
    writeFileSync(path, path.endsWith('.js') ? withConstants(text) : text);
  }
  chmodSync(join(folder, 'quorlite.js'), 0o755);
}
