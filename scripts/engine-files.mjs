/**
 * Rewrites the paths of the largest .wasm files, so that the package needs them only in
 * `dist/browser`, the directory that users copy.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/** Matches those paths in the sources. */
const SHARED = /(?<=['"])[./a-z]+\/((sqlite3-hot|sql-wasm)\.wasm)(?=['"])/g;

/** The unbundled modules that contain such paths. */
const MODULES = [
  'wasm/load/browser.js',
  'src/exports/sqljs-fetch.js',
  'src/exports/sqljs-modules.js',
];

/** `module` is the path of `text` relative to `dist`. */
export function withSharedFiles(text, module) {
  const folder = posix.relative(posix.dirname(module), 'browser');
  return text.replace(SHARED, (_, name) => `${folder}/${name}`);
}

export function shareEngineFiles(dist) {
  for (const module of MODULES) {
    const path = join(dist, module);
    const text = readFileSync(path, 'utf8');
    const shared = withSharedFiles(text, module);
    if (shared === text) throw new Error(`${path} does not name the engine's files`);
    writeFileSync(path, shared);
  }
}
