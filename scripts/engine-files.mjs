/**
 * The largest files of the engines stand once in the package: in `dist/browser`, a folder that people copy as it is. What is
 * built elsewhere names them there.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/** How sources name the files, whose place in the sources is beside the engine's code. */
const SHARED = /'[./a-z]+\/((sqlite3-hot|sql-wasm)\.wasm)'/g;

/** Modules that name them, beside those that `dist/node` is made of. */
const MODULES = [
  'wasm/load/browser.js',
  'src/exports/sqljs-fetch.js',
  'src/exports/sqljs-modules.js',
];

/** The text of a module that stands at `module` in `dist`, with the files where they are. */
export function withSharedFiles(text, module) {
  const folder = posix.relative(posix.dirname(module), 'browser');
  return text.replace(SHARED, (_, name) => `'${folder}/${name}'`);
}

/** Rewrites the compiled modules in `dist`. */
export function shareEngineFiles(dist) {
  for (const module of MODULES) {
    const path = join(dist, module);
    const text = readFileSync(path, 'utf8');
    const shared = withSharedFiles(text, module);
    if (shared === text) throw new Error(`${path} does not name the engine's files`);
    writeFileSync(path, shared);
  }
}
