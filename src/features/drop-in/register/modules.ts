/** Makes `import` and `require` of a SQLite driver load Quorlite's, whether or not the original is installed. */
import Module, { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { QuorliteError } from '../../../util/error.ts';
import { isLoadingOriginal } from './originals.ts';
import { fileIn, guardOpens, guardStatements, refuseDeclared } from './unreplaced.ts';
import { reportAddons, reportBypass, warnOnce } from './warnings.ts';

/** The entry points of this package, and the modules that each replaces. */
const REPLACED = {
  'quorlite/better-sqlite3': ['better-sqlite3'],
  'quorlite/sqlite3': ['sqlite3', '@louislam/sqlite3', '@vscode/sqlite3', '@appthreat/sqlite3'],
  'quorlite/node-sqlite': ['node:sqlite'],
  'quorlite/bun-sqlite': ['bun:sqlite'],
  'quorlite/libsql-local': ['libsql'],
  'quorlite/libsql-local/promise': ['libsql/promise'],
};

/** The entry points that better-sqlite3 has for each platform. */
const PLATFORMS = ['linux', 'linuxmusl', 'darwin', 'win32'].flatMap((system) => [
  `${system}-x64`,
  `${system}-arm64`,
]);

/**
 * Captures the name of a module in two parts, of which the second is `/promise` or missing. A package may also be named
 * by its directory or an entry point, with Deno's `npm:` and version, or with the hash that Turbopack appends.
 */
const SPECIFIER = new RegExp(
  '^(?:.*/node_modules/|npm:/?)?((?:@[\\w-]+/)?[\\w:-]*sqlite3?|libsql)(?:-[0-9a-f]{16}|@[^/]+)?' +
    `(?:(?:(/promise)|/(?:lib/)?(?:index|database|sqlite3|${PLATFORMS.join('|')}))(?:\\.js)?)?$`,
);

/** Captures the name of a known driver that has no replacement, in a specifier or a path. */
const UNREPLACED =
  /(?:^|^npm:|\/node_modules\/)(better-sqlite3-multiple-ciphers|@journeyapps\/sqlcipher|@signalapp\/(?:better-sqlite3|sqlcipher)|@tursodatabase\/database|@photostructure\/sqlite|node-sqlite3-wasm)(?:-[0-9a-f]{16})?(?:$|[@/](?!.*(?:node_modules\/|\.json$)))/;

/** The path of each replacement, by the name of the original. */
type Paths = ReadonlyMap<string, string>;

type Resolve = (
  specifier: string,
  context: object,
  next?: Resolve,
) => { url: string; format?: string; shortCircuit?: boolean };

interface Hooks {
  readonly resolve: Resolve;
}

/** Parts of `node:module` for hooks, and the undocumented ones behind `require`. */
interface Loader {
  registerHooks(hooks: Hooks): { deregister(): void };
  _load(specifier: string, ...rest: unknown[]): unknown;
  _resolveFilename(specifier: string, ...rest: unknown[]): string;
  _cache: Record<string, { exports: unknown; loaded: boolean } | undefined>;
}

interface BunSqlite {
  readonly Database: { readonly prototype: { readonly filename: string } };
}

interface BunPlugins {
  plugin(plugin: { name: string; setup(build: BunBuild): void }): void;
}

interface BunBuild {
  module(name: string, load: () => { loader: 'object'; exports: object }): void;
  onResolve(
    filter: { filter: RegExp; namespace: string },
    resolve: () => { path: string; namespace: 'file' },
  ): void;
}

export function replaceModules(): void {
  const load = createRequire(import.meta.url);
  const paths: Paths = new Map(
    Object.entries(REPLACED).flatMap(([entry, names]) => {
      const path = load.resolve(entry);
      return names.map((name) => [name, path]);
    }),
  );
  const loader = Module as unknown as Loader;
  const bun: BunPlugins | undefined = Reflect.get(globalThis, 'Bun');
  if (bun !== undefined) {
    guardBunSqlite();
    addBunPlugin(bun, paths, load);
  } else {
    requireHooks();
    guardEarlierLoads(loader, paths);
    if (!('Deno' in globalThis)) patchRequire(loader, paths);
    addHook(loader, paths);
  }
  reportAddons(guardDriver);
  guardDenoKv();

  const { getBuiltinModule } = process;
  process.getBuiltinModule = (name: string) =>
    isBuiltin(name) && paths.has(name) ? load(paths.get(name)!) : getBuiltinModule(name);
}

function requireHooks(): void {
  if ('registerHooks' in Module) return;
  throw new QuorliteError('NOT_SUPPORTED', 'this runtime is too old for quorlite/register', {
    hint: 'use Node.js 26, Deno 2.9, Bun 1.4 or later',
  });
}

function isBuiltin(name: string): boolean {
  return /^(?:node|bun):/.test(name);
}

function pathFor(paths: Paths, specifier: string): string | undefined {
  if (typeof specifier !== 'string' || !specifier.includes('sql') || isLoadingOriginal())
    return undefined;
  return paths.get(SPECIFIER.exec(specifier.replaceAll('\\', '/'))?.slice(1).join('') ?? '');
}

function guardDriver(name: string, exports: unknown): void {
  reportBypass(name);
  guardOpens(name, exports);
}

/** `exports` are missing if the module is only being resolved. */
function guardUnreplaced(specifier: string, exports?: unknown): void {
  const name = UNREPLACED.exec(String(specifier).replaceAll('\\', '/'))?.[1];
  if (name !== undefined) guardDriver(name, exports);
}

/** The imports of an ES module are resolved before the first of them runs, so that one cannot replace the others. */
function guardEarlierLoads(loader: Loader, paths: Paths): void {
  const builtins: string[] = Reflect.get(process, 'moduleLoadList') ?? [];
  const hasBuiltin = builtins.includes('NativeModule sqlite');
  const modules = Object.entries(loader._cache).filter(([, module]) => module?.loaded);
  if (!hasBuiltin && !modules.some(([path]) => pathFor(paths, path))) return;
  const driver = 'a SQLite driver that was loaded before quorlite/register';
  const remedy = 'start the program with --import quorlite/register';
  warnOnce(`the writes of ${driver} do not reach the cluster: ${remedy}`);
  for (const [path, module] of modules)
    if (/sql.*\.node$/.test(path)) guardOpens(driver, module!.exports, remedy);
  if (!hasBuiltin) return;
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
  guardStatements(DatabaseSync, (db) => refuseDeclared(driver, db.location(), remedy));
}

/** Needed beside the hook, which only resolves names and has no access to a module's exports. */
function patchRequire(loader: Loader, paths: Paths): void {
  const { _load: original } = loader;
  loader._load = function (specifier, ...rest) {
    const path = pathFor(paths, specifier);
    const loaded = original.call(this, path ?? specifier, ...rest);
    // An `import` that was resolved before the preload ran takes its exports from this entry.
    const linked = path === undefined ? undefined : loader._cache[specifier];
    if (linked?.loaded === false) linked.exports = loaded;
    if (path === undefined) guardUnreplaced(specifier, loaded);
    return loaded;
  };
}

function addHook(loader: Loader, paths: Paths): void {
  const hooks: Hooks = {
    resolve(specifier, context, next) {
      let path = pathFor(paths, specifier);
      if (path === undefined) {
        // A link or an import map can give a driver any name.
        const resolved = next!(specifier, context);
        path = pathFor(paths, resolved.url);
        if ('Deno' in globalThis) guardUnreplaced(resolved.url);
        if (path === undefined) return resolved;
      }
      return { url: pathToFileURL(path).href, format: 'module', shortCircuit: true };
    },
  };
  if ('Deno' in globalThis) {
    hookOnlyImports(loader, hooks);
    patchResolution(loader, paths);
  } else loader.registerHooks(hooks);
}

/**
 * If a hook has resolved a `require` of an ES module, Deno does not load that module's imports. The hook is therefore absent
 * while `require` resolves a name. It is back before the module loads, which may import a driver.
 */
function hookOnlyImports(loader: Loader, hooks: Hooks): void {
  const { _resolveFilename: original } = loader;
  let registration: { deregister(): void } | null = loader.registerHooks(hooks);
  loader._resolveFilename = function (...args) {
    // Another hook resolves a name by calling this function again.
    if (registration === null) return original.apply(this, args);
    registration.deregister();
    registration = null;
    try {
      const path = original.apply(this, args);
      guardUnreplaced(path);
      return path;
    } finally {
      registration = loader.registerHooks(hooks);
    }
  };
}

/** Redirects `require` on Deno, where the hook applies only to imports. */
function patchResolution(loader: Loader, paths: Paths): void {
  const { _resolveFilename: original } = loader;
  loader._resolveFilename = function (specifier, ...rest) {
    const resolved = original.call(this, pathFor(paths, specifier) ?? specifier, ...rest);
    return pathFor(paths, resolved) ?? resolved;
  };
}

/** `Bun.SQL` uses the built-in driver without importing it. */
function guardBunSqlite(): void {
  const { Database } = process.getBuiltinModule('bun:sqlite') as BunSqlite;
  guardStatements(Database, ({ filename }) => {
    refuseDeclared('Bun.SQL', filename);
    if (fileIn(filename) !== null) reportBypass("Bun's own SQLite, which Bun.SQL uses,");
  });
}

/** Deno KV has its own SQLite. Without a path, its file is in Deno's cache directory. */
function guardDenoKv(): void {
  const deno: { openKv?: (path?: string) => unknown } | undefined = Reflect.get(globalThis, 'Deno');
  if (deno?.openKv === undefined) return;
  const value = new Proxy(deno.openKv, {
    async apply(original, receiver, args) {
      refuseDeclared('Deno KV', args[0]);
      if (!/^(?::memory:$|https?:\/\/)/.test(args[0] ?? '')) reportBypass('Deno KV');
      return Reflect.apply(original, receiver, args);
    },
  });
  // The property has a getter and no setter.
  Reflect.defineProperty(deno, 'openKv', { value, writable: true });
}

/** Bun does not call `onResolve` for the name of a package, and refuses `module` for a built-in one. */
function addBunPlugin(bun: BunPlugins, paths: Paths, load: NodeJS.Require): void {
  bun.plugin({
    name: 'quorlite',
    setup(build) {
      for (const [name, path] of paths) {
        if (isBuiltin(name)) {
          const namespace = name.split(':')[0]!;
          build.onResolve({ filter: /^sqlite$/, namespace }, () => ({ path, namespace: 'file' }));
          continue;
        }
        const entries =
          name === 'better-sqlite3' ? PLATFORMS.map((entry) => `${name}/${entry}`) : [];
        for (const entry of [name, ...entries])
          build.module(entry, () => {
            const main = load(path);
            return {
              loader: 'object',
              exports: { ...main, default: main, 'module.exports': main },
            };
          });
      }
    },
  });
}
