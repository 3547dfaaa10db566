/**
 * Provides the `sqlite3.wasm` that the package ships: SQLite's official build, patched, with a fuel counter (decision 0052), and
 * without unused functions (decision 0020).
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { patch } from '../wasm/load/patch.ts';
import { instrument } from '../wasm/meter/instrument.ts';
import { prune } from '../wasm/meter/prune.ts';

const require = createRequire(import.meta.url);

/**
 * Function pointers that browsers and Workers never call, by the start of the shipped file's hash: the hook that
 * `sqlite3session_create` installs, and `xOpen`, `xFullPathname` and `xShmMap` of the unix VFS, which the host unregisters.
 */
const UNUSED_POINTERS = { '04edcb55e8c37e0d': [38, 182, 185, 208] };

/** Returns the file's path. Several test processes may write and read it concurrently. */
function store(name, content) {
  const path = fileURLToPath(new URL(`../node_modules/.cache/quorlite/${name}`, import.meta.url));
  const partial = `${path}.${process.pid}`;
  mkdirSync(dirname(partial), { recursive: true });
  writeFileSync(partial, content);
  renameSync(partial, path);
  return path;
}

/** Keeps those of SQLite's functions that the sources in `wasm` name, without the drivers' `wasm/local`. */
function withoutDrivers(module) {
  const folder = new URL('../wasm/', import.meta.url);
  const sources = readdirSync(folder, { recursive: true })
    .filter((name) => /(?<!\.test)\.(ts|wat)$/.test(name))
    .filter((name) => !/^(local[\\/]|meter[\\/]prune)/.test(name))
    .map((name) => readFileSync(new URL(name, folder), 'utf8'));
  const named = new Set(sources.join().match(/sqlite3\w+/g));
  const hash = createHash('sha256').update(module).digest('hex');
  const isUsed = (name) => !name.startsWith('sqlite3') || named.has(name);
  return prune(module, isUsed, UNUSED_POINTERS[hash.slice(0, 16)]);
}

function officialFile(name) {
  return readFileSync(require.resolve(`${name}/sqlite3.wasm`));
}

const shipped = prune(instrument(patch(officialFile('@sqlite.org/sqlite-wasm'))));
const previous = prune(instrument(officialFile('sqlite-wasm-3.54')));

export const INSTRUMENTED_SQLITE = store('sqlite3.wasm', shipped);
export const WEB_SQLITE = store('workerd/sqlite3.wasm', withoutDrivers(shipped));
export const PREVIOUS_SQLITE = store('sqlite3-cold.wasm', previous);
