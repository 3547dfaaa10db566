/** The halves of this release's SQLite. */
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { splitModule } from './split.mjs';

/** Made by `UPDATE_HOT=1 npx vitest run wasm/sqlite/split.test.ts`. */
export const HOT_FILE = fileURLToPath(new URL('../../wasm/sqlite/hot.json', import.meta.url));

/** What `HOT_FILE` holds: of which file, and the hot functions as bits, lowest first. */
export function readHot() {
  return JSON.parse(readFileSync(HOT_FILE, 'utf8'));
}

/** Splits `sqlite3.wasm` by `isHot`, which is asked for each function; by what `HOT_FILE` says when it is left out. */
export function splitSqlite(isHot = isHotByFile()) {
  const path = createRequire(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
  const asked = namesAsked();
  return splitModule(readFileSync(path), isHot, (name) => asked.has(name));
}

/** The exports that the host uses, which its types name, and those that the trampolines import. */
export function namesAsked() {
  const file = (name) => readFileSync(new URL(`../../wasm/sqlite/${name}`, import.meta.url));
  const [, members] = /interface SqliteExports {([^}]*)}/.exec(file('exports.ts'));
  const named = [...members.matchAll(/^ {2}(?:readonly )?(\w+)/gm)].map(([, name]) => name);
  const imports = WebAssembly.Module.imports(new WebAssembly.Module(file('trampolines.wasm')));
  const ofSqlite = imports.filter(({ module }) => module === 'sqlite');
  return new Set([...named, ...ofSqlite.map(({ name }) => name)]);
}

/** Writes `sqlite3-hot.wasm` and `sqlite3-cold.wasm` into `folder`. */
export function writeHalves(folder) {
  const { hot, cold } = splitSqlite();
  writeFileSync(join(folder, 'sqlite3-hot.wasm'), hot);
  writeFileSync(join(folder, 'sqlite3-cold.wasm'), cold);
}

function isHotByFile() {
  const bits = Buffer.from(`${readHot().functions}0`, 'hex');
  return (index) => ((bits[index >> 3] ?? 0) & (1 << (index & 7))) !== 0;
}
