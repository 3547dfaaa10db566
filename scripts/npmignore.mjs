/**
 * Excludes from the package the modules and declarations in `dist` that no entry point reaches.
 * They stay on disk for benchmarks.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';

/** `dist/browser` has a copy of the first file, and `dist/node` embeds the second. */
const DUPLICATES = ['wasm/sqljs/sql-wasm.wasm', 'wasm/local/sqlite3-drivers.wasm'];
/** A relative path, in an import or in `new URL('…', import.meta.url)`. */
const NEIGHBOUR = /(['"])(\.\.?\/[^'"\n]+)\1/g;
const MODULE = /\.(js|d\.ts)$/;

export function writeNpmignore(root) {
  const dist = join(root, 'dist');
  const { exports, imports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const needed = new Set();
  // The bundles in `dist/node` are self-contained. Their paths only record where modules came from.
  const entries = filesOf([exports, imports]).filter((path) => !path.startsWith('./dist/node/'));
  for (const path of entries) take(resolve(root, path), needed);
  // One file per directory: npm tests each file against every pattern above it, which takes a minute with a single list.
  const ignored = new Map();
  for (const entry of readdirSync(dist, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const name = relative(dist, path).replaceAll(sep, '/');
    const isUnused = /^(src|wasm)\//.test(name) && MODULE.test(name) && !needed.has(path);
    if (!isUnused && !DUPLICATES.includes(name)) continue;
    ignored.set(entry.parentPath, `${ignored.get(entry.parentPath) ?? ''}/${entry.name}\n`);
  }
  writeFileSync(join(dist, '.npmignore'), '/.built\n');
  // A driver that runs in this checkout stores its code cache there.
  writeFileSync(join(dist, 'node', '.npmignore'), '*.cache\n');
  for (const [directory, names] of ignored) writeFileSync(join(directory, '.npmignore'), names);
}

/** All paths in a condition tree of `exports`. */
function filesOf(tree) {
  return typeof tree === 'string' ? [tree] : Object.values(tree).flatMap(filesOf);
}

/** Adds a module and its transitive references. A `--no-check` build has no `.d.ts` files. */
function take(path, needed) {
  if (needed.has(path) || !MODULE.test(path) || !existsSync(path)) return;
  needed.add(path);
  for (const next of neighboursOf(path)) take(next, needed);
}

/** The files that a module refers to. A declaration file refers to declaration files. */
export function neighboursOf(path) {
  return [...readFileSync(path, 'utf8').matchAll(NEIGHBOUR)]
    .map(([, , name]) => resolve(dirname(path), name))
    .map((next) => (path.endsWith('.d.ts') ? next.replace(/\.[jt]s$/, '.d.ts') : next));
}
