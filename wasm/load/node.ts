/** Loads the default engine from files, on runtimes that read files with Node's interface. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire as requireFrom } from 'node:module';
import type { Engine } from '../engine.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { withProbed } from '../sqlite/known.ts';

let cached: Engine | undefined;
let fast: Promise<WebAssembly.Module | null> | undefined;

/** What the default engine is compiled from. */
export interface SqliteFiles {
  readonly sqlite: Uint8Array<ArrayBuffer>;
  readonly trampolines: Uint8Array<ArrayBuffer>;
}

/** The default engine of this release's file, read and compiled at the first call and shared afterwards. */
export function loadSqliteEngine(): Engine {
  cached ??= createSqliteEngine(readSqliteModules());
  return cached;
}

/** The same, of any file. */
export async function loadAnySqliteEngine(files?: SqliteFiles): Promise<Engine> {
  if (cached === undefined) {
    const options = await withProbed(readSqliteModules(files));
    cached ??= createSqliteEngine(options);
  }
  return cached;
}

/**
 * Our own build, for reads, compiled at the first call and shared afterwards. Null where its file is missing, as in a program that
 * a bundler made one file of, or where the runtime cannot compile it: the official build gives the same answers.
 */
export function loadFastModule(): Promise<WebAssembly.Module | null> {
  fast ??= compileFast().catch(() => null);
  return fast;
}

async function compileFast(): Promise<WebAssembly.Module> {
  return WebAssembly.compile(await readFile(fastPath()));
}

/** Where our own build is, in the sources as in the build. */
export function fastPath(): URL {
  return new URL('../fast/sqlite3-fast.wasm', import.meta.url);
}

/** The file beside the engine's code, in the sources as in the build, without which there is none. */
export function trampolinesPath(): URL {
  return new URL('../sqlite/trampolines.wasm', import.meta.url);
}

/** Compiles the modules of the default engine; the hash is that of `sqlite3.wasm`. */
export function readSqliteModules(files: SqliteFiles = readSqliteFiles()): {
  sqlite: WebAssembly.Module;
  trampolines: WebAssembly.Module;
  hash: string;
} {
  const { sqlite, trampolines } = files;
  return {
    sqlite: new WebAssembly.Module(sqlite),
    trampolines: new WebAssembly.Module(trampolines),
    hash: createHash('sha256').update(sqlite).digest('hex'),
  };
}

function readSqliteFiles(): SqliteFiles {
  return { sqlite: readFileSync(sqlitePath()), trampolines: readFileSync(trampolinesPath()) };
}

/** Where `sqlite3.wasm` is: beside the trampolines in the build, while the sources take it from its package. */
export function sqlitePath(): URL | string {
  const built = new URL('../sqlite/sqlite3.wasm', import.meta.url);
  if (existsSync(built)) return built;
  return requireFrom(import.meta.url).resolve('@sqlite.org/sqlite-wasm/sqlite3.wasm');
}
