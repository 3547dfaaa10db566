/**
 * Rewrites the paths of the largest .wasm files, so that the package needs them only in
 * `dist/browser`, the directory that users copy.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/** Matches those paths in the sources. */
const SHARED = /(?<=['"])[./a-z]+\/((sqlite3-hot|sqlite3-cold|sql-wasm)\.wasm)(?=['"])/g;

/** The unbundled modules that contain such paths. */
const MODULES = [
  'wasm/load/browser.js',
  'wasm/load/previous-node.js',
  'wasm/load/previous-module.js',
  'src/exports/sqljs-fetch.js',
  'src/exports/sqljs-modules.js',
];

/** `module` is the path of `text` relative to `dist`. */
export function withSharedFiles(text, module) {
  const folder = posix.relative(posix.dirname(module), 'browser');
  return text.replace(SHARED, (_, name) => `${folder}/${name}`);
}

/** Lets a Worker's bundler choose between the previous engine's file and an embedded copy (decision 0050). */
export function embedPreviousEngine(dist, file) {
  const replacements = [
    ['worker.js', './previous-module.js', '#previous-sqlite'],
    ['previous-embedded.js', 'PREVIOUS_BASE64', `"${readFileSync(file, 'base64')}"`],
  ];
  for (const [name, from, to] of replacements) {
    const path = join(dist, 'wasm/load', name);
    const text = readFileSync(path, 'utf8');
    if (!text.includes(from)) throw new Error(`${path} does not contain ${from}`);
    writeFileSync(path, text.replace(from, to));
  }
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
