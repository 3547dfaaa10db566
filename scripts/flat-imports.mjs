/**
 * Lets a browser request all chunks of a script in parallel. Otherwise it discovers each chunk's imports only
 * after downloading that chunk, which costs one network round trip per level.
 *
 * The edits only append code or replace text of equal length, so esbuild's source maps stay valid.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** Replaces the keyword `import` in dynamic imports, and has the same length. */
const LOADER = '$chunk';

/** Rewrites the scripts of one build. The paths in esbuild's metafile are relative to `root`. */
export function flattenImports({ outputs }, root) {
  const scripts = Object.keys(outputs).filter((path) => path.endsWith('.js'));
  const entries = scripts.filter((path) => !isImported(outputs, path));
  const initialLoads = entries.map((path) => neededBy(outputs, path).add(path));

  for (const path of scripts) {
    const importers = initialLoads.filter((loaded) => loaded.has(path));
    // A lazy chunk nearly always runs after the initial load of some entry.
    const isLoaded = (script) =>
      importers.length > 0
        ? importers.every((loaded) => loaded.has(script))
        : initialLoads.some((loaded) => loaded.has(script));

    let text = readFileSync(join(root, path), 'utf8');
    let cases = '';
    for (const lazy of new Set(imported(outputs, path, 'dynamic-import'))) {
      const missing = [...neededBy(outputs, lazy)].filter((needed) => !isLoaded(needed));
      if (missing.length === 0) continue;
      text = text.replaceAll(importOf(lazy), `${LOADER}(${specifier(lazy)})`);
      cases += `case${specifier(lazy)}:return Promise.all([${[lazy, ...missing].map(importOf)}]).then(([module])=>module);`;
    }
    const loader = cases === '' ? '' : `function ${LOADER}(path){switch(path){${cases}}}`;
    const appended = (entries.includes(path) ? indirectImports(outputs, path) : '') + loader;
    if (appended === '') continue;
    const end = text.lastIndexOf('//# sourceMappingURL=');
    const at = end < 0 ? text.length : end;
    writeFileSync(join(root, path), `${text.slice(0, at)}${appended}\n${text.slice(at)}`);
  }
}

function isImported(outputs, path) {
  return Object.values(outputs).some(({ imports }) => imports.some((one) => one.path === path));
}

function imported(outputs, path, kind) {
  return outputs[path].imports.filter((one) => one.kind === kind).map((one) => one.path);
}

/** The transitive static imports of a script. */
function neededBy(outputs, path, found = new Set()) {
  for (const needed of imported(outputs, path, 'import-statement')) {
    if (found.has(needed)) continue;
    found.add(needed);
    neededBy(outputs, needed, found);
  }
  return found;
}

/** Import statements for the chunks that an entry needs but does not import directly. */
function indirectImports(outputs, path) {
  const direct = imported(outputs, path, 'import-statement');
  const others = [...neededBy(outputs, path)].filter((needed) => !direct.includes(needed));
  return others.map((needed) => `import${specifier(needed)};`).join('');
}

function specifier(path) {
  return `"./${basename(path)}"`;
}

function importOf(path) {
  return `import(${specifier(path)})`;
}
