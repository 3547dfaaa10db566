/**
 * esbuild makes a part of a bundle for each set of scripts that need the same modules: dozens of small ones, which compress badly
 * and are a request each. Whoever loads a script late has others already, so it may as well name all their modules: then those
 * have one set of scripts, and are one part. The same trick moves what is left of small parts into larger ones.
 */
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';

/** A part below this costs more as a file of its own than it costs those who load it in vain. */
const SMALL_BYTES = 3000;

/**
 * Builds with esbuild, as `build` does, with few parts. `options` split and have an `absWorkingDir`; `first` matches the sources of the
 * scripts that somebody waits for, whose small parts are joined to larger ones.
 */
export async function buildInFewParts(options, first = null) {
  const named = new Map();
  function name(outputs, modulesByScript) {
    for (const [script, modules] of modulesByScript) {
      const path = join(options.absWorkingDir, outputs[script].entryPoint);
      const paths = modules.map((module) => join(options.absWorkingDir, module));
      named.set(path, [...(named.get(path) ?? []), ...paths]);
    }
  }
  const fewer = {
    ...options,
    plugins: [naming(named), ...(options.plugins ?? [])],
    // Nothing is taken from these imports, which is what they are for.
    logOverride: { 'ignored-bare-import': 'silent' },
  };
  const tried = async () => (await build({ ...fewer, metafile: true, write: false })).metafile;
  const plain = await tried();
  name(plain.outputs, atHandBefore(plain.outputs));
  if (first !== null) {
    const { outputs } = await tried();
    name(outputs, smallPartsJoined(outputs, first));
  }
  return build(fewer);
}

/** For each small part of the `first` scripts: all scripts that load the part which takes it in, each with its modules. */
function* smallPartsJoined(outputs, first) {
  const scripts = scriptsOf(outputs);
  const loaders = new Map();
  for (const script of scripts) {
    for (const part of partsOf(outputs, script)) {
      loaders.set(part, [...(loaders.get(part) ?? []), script]);
    }
  }
  const awaited = [...loaders]
    .filter(([part]) => !scripts.includes(part))
    .filter(([, by]) => by.some((script) => first.test(outputs[script].entryPoint)))
    .sort(([, one], [, other]) => one.length - other.length);
  const isSmall = (part) => outputs[part].bytes < SMALL_BYTES;
  for (const [small, by] of awaited.filter(([part]) => isSmall(part))) {
    const [, hosts = []] =
      awaited.find(([part, all]) => !isSmall(part) && by.every((one) => all.includes(one))) ?? [];
    for (const script of hosts) yield [script, modulesOf(outputs, [small])];
  }
}

function scriptsOf(outputs) {
  return Object.keys(outputs).filter((path) => outputs[path].entryPoint !== undefined);
}

/** The modules that are there whenever a late script is asked for, by the script's path among the outputs. */
function atHandBefore(outputs) {
  const own = new Map(scriptsOf(outputs).map((path) => [path, partsOf(outputs, path)]));
  const askers = new Map();
  for (const [path, parts] of own) {
    for (const late of parts.flatMap((part) => imported(outputs, part, 'dynamic-import'))) {
      askers.set(late, (askers.get(late) ?? new Set()).add(path));
    }
  }
  const before = new Map();
  // Who asks may be late itself: what is said of all askers holds when it changes no more.
  for (let changed = true; changed; ) {
    changed = false;
    for (const [late, paths] of askers) {
      const known = [...paths].filter((path) => !askers.has(path) || before.has(path));
      const sets = known.map((path) => atHand(path));
      if (sets.length === 0) continue;
      const all = sets.reduce((some, set) => some.filter((module) => set.includes(module)));
      if (all.length === before.get(late)?.length) continue;
      before.set(late, all);
      changed = true;
    }
  }
  return before;

  function atHand(path) {
    return [...new Set([...(before.get(path) ?? []), ...modulesOf(outputs, own.get(path))])];
  }
}

/** A script and all parts that come with it. */
function partsOf(outputs, path, found = new Set()) {
  found.add(path);
  for (const next of imported(outputs, path, 'import-statement')) {
    if (!found.has(next)) partsOf(outputs, next, found);
  }
  return [...found];
}

function modulesOf(outputs, parts) {
  const inputs = parts.flatMap((part) => Object.entries(outputs[part].inputs));
  return inputs.filter(([, { bytesInOutput }]) => bytesInOutput > 0).map(([path]) => path);
}

function imported(outputs, path, kind) {
  const { imports } = outputs[path];
  return imports.filter((one) => one.kind === kind && !one.external).map((one) => one.path);
}

/** Has each script import the modules that it is to name. */
function naming(named) {
  return {
    name: 'fewer parts',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^at hand:/ }, ({ path }) => ({
        path: resolve(path.slice('at hand:'.length)),
      }));
      onLoad({ filter: /\.ts$/ }, async ({ path }) => {
        const modules = named.get(path);
        if (modules === undefined) return null;
        const names = modules.map((module) => `import ${JSON.stringify(`at hand:${module}`)};`);
        return { contents: `${await readFile(path, 'utf8')}\n${names.join('')}`, loader: 'ts' };
      });
    },
  };
}
