/** Loads the default engine from files on Node.js, Deno and Bun. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Engine } from '../engine.ts';
import { instrument } from '../meter/instrument.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { withProbed } from '../sqlite/known.ts';
import { packageFile } from './package-file.ts';
import { patch } from './patch.ts';
import { engineHash, INSTRUMENTED_HASH, SQLITE_HASH } from './sqlite-hash.ts';

let cached: Engine | undefined;
let unmeteredFast: Promise<WebAssembly.Module | null> | undefined;
let fast: Promise<WebAssembly.Module | null> | undefined;

export interface SqliteFiles {
  readonly sqlite: Uint8Array<ArrayBuffer>;
  readonly trampolines: Uint8Array<ArrayBuffer>;
}

/** Loads this release's engine. The result is cached. */
export function loadSqliteEngine(): Engine {
  cached ??= createSqliteEngine(readSqliteModules());
  return cached;
}

/** Like `loadSqliteEngine`, but also accepts another build of SQLite. */
export async function loadAnySqliteEngine(files?: SqliteFiles): Promise<Engine> {
  if (cached === undefined) {
    const options = await withProbed(readSqliteModules(files));
    cached ??= createSqliteEngine(options);
  }
  return cached;
}

/** Compiles this release's engine on the runtime's compiler threads, and caches it. Never rejects. */
export async function precompileSqliteEngine(): Promise<void> {
  if (cached !== undefined || !existsSync(trampolinesPath())) return;
  try {
    const files = readSqliteFiles();
    if (hashOf(files.sqlite) !== INSTRUMENTED_HASH) return;
    const trampolines = new WebAssembly.Module(files.trampolines);
    const sqlite = await WebAssembly.compile(files.sqlite);
    cached ??= createSqliteEngine({ sqlite, trampolines, hash: SQLITE_HASH });
  } catch {
    // Loading the engine reports the problem.
  }
}

/**
 * Compiles the fast build for reads, and caches it. Resolves to null if the runtime cannot compile
 * it or its file is missing, as in a single-file bundle. The official build returns the same
 * results.
 */
export function loadFastModule(): Promise<WebAssembly.Module | null> {
  fast ??= compileFast(async () => instrument(await readFile(fastPath())));
  return fast;
}

/** Like `loadFastModule`, for a thread. It needs no fuel counter, because it can be terminated. */
export function loadUnmeteredFastModule(): Promise<WebAssembly.Module | null> {
  // The thread's first read waits for this, so it must not depend on the runtime's thread pool.
  unmeteredFast ??= compileFast(async () => readFileSync(fastPath()));
  return unmeteredFast;
}

async function compileFast(
  load: () => Promise<ReturnType<typeof instrument>>,
): Promise<WebAssembly.Module | null> {
  try {
    return await WebAssembly.compile(await load());
  } catch {
    return null;
  }
}

export function fastPath(): URL {
  return new URL('../fast/sqlite3-fast.wasm', import.meta.url);
}

export function driversPath(): URL {
  return new URL('../local/sqlite3-drivers.wasm', import.meta.url);
}

export function trampolinesPath(): URL {
  return new URL('../sqlite/trampolines.wasm', import.meta.url);
}

/** Compiles the default engine's modules. `hash` identifies the engine. */
export function readSqliteModules(files: SqliteFiles = readSqliteFiles()): {
  sqlite: WebAssembly.Module;
  trampolines: WebAssembly.Module;
  hash: string;
} {
  const { sqlite, trampolines } = files;
  const fileHash = hashOf(sqlite);
  return {
    sqlite: new WebAssembly.Module(fileHash === INSTRUMENTED_HASH ? sqlite : instrument(sqlite)),
    trampolines: new WebAssembly.Module(trampolines),
    hash: engineHash(fileHash),
  };
}

function hashOf(file: Uint8Array): string {
  return createHash('sha256').update(file).digest('hex');
}

function readSqliteFiles(): SqliteFiles {
  return { sqlite: readSqlite(), trampolines: readFileSync(trampolinesPath()) };
}

/** Reads this release's `sqlite3.wasm`. The build's copy, whose path is a URL, is already patched. */
export function readSqlite(): Uint8Array<ArrayBuffer> {
  const path = sqlitePath();
  const file = readFileSync(path);
  return typeof path === 'string' ? patch(file) : file;
}

/** The build has an instrumented copy of `sqlite3.wasm`. The sources use the file from its npm package. */
export function sqlitePath(): URL | string {
  const built = new URL('../sqlite/sqlite3.wasm', import.meta.url);
  if (existsSync(built)) return built;
  return packageFile('@sqlite.org/sqlite-wasm/sqlite3.wasm');
}
