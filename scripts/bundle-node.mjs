/**
 * Bundles the library and the CLI for Node.js, Deno and Bun into `dist/node`. Loading hundreds of
 * modules one by one would take a third of a node's startup time. All entry points are built
 * together so that they share classes, and `instanceof` works across them.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build, transform } from 'esbuild';
import { minifySync, parseSync } from 'rolldown/utils';
import { withSharedFiles } from './engine-files.mjs';
import { lineMap } from './line-map.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

const THREAD = 'src/runtime/servers/reader-thread.ts';
const DRIVER_THREAD = 'src/drivers/thread/worker.ts';
/**
 * The packages that the drivers' script contains: those that a start loads, and zip.js, which `require` cannot load. It
 * requires the others at their first use.
 */
const SCRIPT_PACKAGES = [
  '@hono/node-server',
  '@noble/hashes',
  '@zip.js/zip.js',
  'hono',
  're2js',
  'smol-toml',
  'ws',
];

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
  sqlite3: 'src/exports/sqlite3-node.ts',
  'better-sqlite3': 'src/exports/better-sqlite3.ts',
  'node-sqlite': 'src/exports/node-sqlite.ts',
  'bun-sqlite': 'src/exports/bun-sqlite.ts',
  'libsql-local': 'src/exports/libsql-local.ts',
  'libsql-local-promise': 'src/exports/libsql-local-promise.ts',
  register: 'src/exports/register.ts',
  'register-install': 'src/drivers/register/install.ts',
  sqljs: 'src/exports/sqljs.ts',
  tracing: 'src/exports/tracing.ts',
  'reader-thread': THREAD,
  'file-calls': 'src/drivers/file-calls/handle.ts',
  'driver-thread': DRIVER_THREAD,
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
  'src/drivers/register/install.js': [
    "URL('../file-calls/handle.ts'",
    "URL('../../../node/file-calls.js'",
  ],
  'src/drivers/register/descendants.js': ["'./inherited.ts'", "'../../../node/inherited.cjs'"],
  'src/drivers/thread/start.js': ["'./worker.js'", "'../../../node/driver-thread.js'"],
  'src/drivers/thread/worker.js': ["'./worker-script.js'", "'../../../node/driver-script.js'"],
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
      const contents = withSharedFiles(withoutDocs(path, text), module)
        .replace(from, to)
        .replaceAll('import.meta.url', url);
      return { contents, loader: 'ts' };
    });
  },
};

/** Removes doc comments, which esbuild would keep inside classes. Line numbers are preserved. */
function withoutDocs(path, text) {
  let result = '';
  let copied = 0;
  for (const { start, end } of parseSync(path, text).comments) {
    if (!text.startsWith('/**', start)) continue;
    result += text.slice(copied, start) + text.slice(start, end).replace(/.+/g, '');
    copied = end;
  }
  return result + text.slice(copied);
}

/** Replaces the text `empty` of a module with the result of `fill`. */
function filling(filter, empty, fill) {
  return {
    name: 'filling',
    setup({ onLoad, onEnd }) {
      let isFilled = false;
      onEnd(() => {
        if (!isFilled) throw new Error(`no module matches ${filter}`);
      });
      onLoad({ filter }, async ({ path }) => {
        const text = await readFile(path, 'utf8');
        if (!text.includes(empty)) throw new Error(`${path} has no place for the files`);
        const filled = await fill();
        isFilled = true;
        return { contents: text.replace(empty, () => filled), loader: 'ts' };
      });
    },
  };
}

function packed(content) {
  return gzipSync(content, { level: 9 }).toString('base64');
}

/**
 * Embeds the engine and the threads' scripts as base64, in modules that single-file bundles use when
 * those files are missing.
 */
async function embedding() {
  const sqlite = join(root, 'dist', 'wasm', 'sqlite');
  const files = JSON.stringify({
    'sqlite3.wasm': packed(await readFile(join(sqlite, 'sqlite3.wasm'))),
    'trampolines.wasm': packed(await readFile(join(sqlite, 'trampolines.wasm'))),
    'reader-thread.js': packed(await bundleThread(THREAD)),
  });
  const engine = (value) =>
    filling(/[\\/]servers[\\/]embedded-files\.ts$/, '} = {};', () => `} = ${value};`);
  const worker = await bundleThread(DRIVER_THREAD, {
    plugins: [engine('globalThis.quorliteFiles')],
    // The script runs from a data: URL, which has no neighbours, and which every stack frame would quote.
    define: { 'import.meta.url': '"file:///nowhere/driver-thread.js"' },
    footer: { js: '//# sourceURL=quorlite-driver-thread.js' },
    banner: {
      js: "const require = process.getBuiltinModule('module').createRequire(process.execPath);",
    },
    external: ['@aws-sdk/credential-providers'],
  });
  const drivers = await readFile(join(root, 'wasm', 'local', 'sqlite3-drivers.wasm'));
  const string = (filter, content) => filling(filter, "= '';", () => `= '${packed(content)}';`);
  return [
    engine(files),
    string(/[\\/]drivers[\\/]embedded-worker\.ts$/, worker),
    string(/[\\/]drivers[\\/]embedded-build\.ts$/, drivers),
  ];
}

async function bundleThread(entry, options = {}) {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    write: false,
    bundle: true,
    minify: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    logLevel: 'error',
    ...options,
  });
  return outputFiles[0].contents;
}

/** Loads Hono's adapter at its first call. It loads Node.js's `fetch`, which a node without HTTP requests never needs. */
const LAZY_ADAPTER = {
  name: 'lazy adapter',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^@hono\/node-server$/ }, ({ path, kind }) =>
      kind === 'import-statement' ? { path, namespace: 'lazy' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'lazy' }, ({ path }) => ({
      contents: `export const getRequestListener = (...args) => require('${path}').getRequestListener(...args);`,
      resolveDir: root,
    }));
  },
};

/**
 * The modules of the drivers' worker as one script, for `cached-script.ts`. Its value is a function that returns their
 * exports. Functions and classes keep their names for stack traces, because Node.js applies no source map to a script.
 */
async function bundleDriverScript() {
  const { dependencies, peerDependencies } = JSON.parse(await readFile(join(root, 'package.json')));
  const script = await bundleThread('src/drivers/thread/worker/requests.ts', {
    format: 'cjs',
    minify: false,
    minifyWhitespace: true,
    minifySyntax: true,
    // A script has neither `import()` nor `import.meta`.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': 'scriptUrl' },
    banner: { js: "(function (require, scriptUrl) { 'use strict'; const module = {};" },
    footer: { js: 'return module.exports; })' },
    external: Object.keys({ ...dependencies, ...peerDependencies }).filter(
      (name) => !SCRIPT_PACKAGES.includes(name),
    ),
    plugins: [LAZY_ADAPTER, MODULE_URLS],
  });
  const shortened = await shortenVariables(Buffer.from(script).toString());
  // esbuild leaves such characters in comments and regular expressions, where an escape has the same meaning.
  return shortened.replace(
    /[\u0080-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** esbuild could keep the names of functions only by setting them at run time. */
async function shortenVariables(script) {
  const { code, errors } = minifySync('script.cjs', script, {
    compress: false,
    mangle: { keepNames: true, reserved: ['require'] },
    codegen: { removeWhitespace: false, legalComments: 'inline' },
  });
  if (errors.length > 0) throw new Error(errors[0].message);
  return (await transform(code, { minifyWhitespace: true, lineLimit: 200, target: 'node20' })).code;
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
    entryPoints: ENTRIES,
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
    plugins: [...(await embedding()), MODULE_URLS],
  });
  mkdirSync(folder, { recursive: true });
  for (const { path, text } of outputFiles) {
    writeFileSync(path, path.endsWith('.js') ? withConstants(text) : lineMap(text));
  }
  writeFileSync(join(folder, 'driver-script.js'), await bundleDriverScript());
  // Child processes load this file on any version of Node.js.
  const inherited = await bundleThread('src/drivers/register/inherited.ts', {
    format: 'cjs',
    target: 'node12',
    minify: false,
  });
  writeFileSync(join(folder, 'inherited.cjs'), inherited);
  chmodSync(join(folder, 'quorlite.js'), 0o755);
}
