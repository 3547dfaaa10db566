/** Makes `import` and `require` of a SQLite driver load Quorlite's, whether or not the original is installed. */
import Module, { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

/** The entry points of this package, and the modules that each replaces. */
const REPLACED = {
  'quorlite/better-sqlite3': ['better-sqlite3'],
  'quorlite/sqlite3': ['sqlite3', '@louislam/sqlite3', '@vscode/sqlite3', '@appthreat/sqlite3'],
  'quorlite/node-sqlite': ['node:sqlite'],
  'quorlite/bun-sqlite': ['bun:sqlite'],
};

/** Captures the name of a module. A package may also be named by its directory or its main file. */
const SPECIFIER =
  /^(?:.*\/node_modules\/)?((?:@[\w-]+\/)?[\w:-]*sqlite3?)(?:\/lib\/(?:index|database|sqlite3)(?:\.js)?)?$/;

/** The path of each replacement, by the name of the original. */
type Paths = ReadonlyMap<string, string>;

type Resolve = (specifier: string, context: unknown, next?: Resolve) => unknown;

/** Parts of `node:module` that Node.js 20 lacks or does not document. */
interface Loader {
  registerHooks?(hooks: { resolve: Resolve }): void;
  _load(specifier: string, ...rest: unknown[]): unknown;
  _resolveFilename(specifier: string, ...rest: unknown[]): unknown;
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
  if (bun !== undefined) addBunPlugin(bun, paths, load);
  else if (loader.registerHooks !== undefined) addHook(loader, paths);
  else patchOlderNode(loader, paths);

  const { getBuiltinModule } = process;
  process.getBuiltinModule = (name: string) =>
    isBuiltin(name) && paths.has(name) ? load(paths.get(name)!) : getBuiltinModule(name);
}

function isBuiltin(name: string): boolean {
  return /^(?:node|bun):/.test(name);
}

function pathFor(paths: Paths, specifier: string): string | undefined {
  if (typeof specifier !== 'string' || !specifier.includes('sqlite')) return undefined;
  return paths.get(SPECIFIER.exec(specifier.replaceAll('\\', '/'))?.[1] ?? '');
}

/** Node.js 22.15 and later, and Deno. */
function addHook(loader: Loader, paths: Paths): void {
  loader.registerHooks!({
    resolve(specifier, context, next) {
      const path = pathFor(paths, specifier);
      if (path === undefined) return next!(specifier, context);
      return { url: pathToFileURL(path).href, format: 'module', shortCircuit: true };
    },
  });
}

/** Here, hooks run in another thread and do not apply to `require`. */
function patchOlderNode(loader: Loader, paths: Paths): void {
  for (const method of ['_load', '_resolveFilename'] as const) {
    const original = loader[method];
    loader[method] = function (specifier, ...rest) {
      return original.call(this, pathFor(paths, specifier) ?? specifier, ...rest);
    };
  }
  const urls = [...paths].map(([name, path]) => [name, pathToFileURL(path).href]);
  const hooks = `const urls = new Map(${JSON.stringify(urls)});
    export function resolve(specifier, context, next) {
      return next(urls.get(${SPECIFIER}.exec(specifier)?.[1]) ?? specifier, context);
    }`;
  Module.register(`data:text/javascript,${encodeURIComponent(hooks)}`);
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
        build.module(name, () => {
          const main = load(path);
          return { loader: 'object', exports: { ...main, default: main, 'module.exports': main } };
        });
      }
    },
  });
}
