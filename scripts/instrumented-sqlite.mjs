/** Provides the `sqlite3.wasm` that the package ships: SQLite's official build with a fuel counter (decision 0052). */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transformSync } from 'esbuild';

const official = createRequire(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
const source = readFileSync(new URL('../wasm/meter/instrument.ts', import.meta.url), 'utf8');
const { code } = transformSync(source, { loader: 'ts', format: 'cjs' });
const compiled = {};
new Function('module', code)(compiled);

export const INSTRUMENTED_SQLITE = fileURLToPath(
  new URL('../node_modules/.cache/quorlite/sqlite3.wasm', import.meta.url),
);

// Several test processes may write and read the file concurrently.
const partial = `${INSTRUMENTED_SQLITE}.${process.pid}`;
mkdirSync(dirname(partial), { recursive: true });
writeFileSync(partial, compiled.exports.instrument(readFileSync(official)));
renameSync(partial, INSTRUMENTED_SQLITE);
