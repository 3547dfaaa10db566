/** Loads the default engine by URL, on runtimes that fetch. */
import type { Engine } from '../engine.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { withProbed } from '../sqlite/known.ts';
import { fetchModule, mayBlock } from './fetch-module.ts';
import { ColdHalf, ofHalves } from './halves.ts';

/** The URLs of the engine's WebAssembly files. */
export interface SqliteUrls {
  /** The URL of `sqlite3-hot.wasm`, which a node needs to start. */
  readonly hot: string | URL;
  /**
   * The URL of `sqlite3-cold.wasm`, which contains rarely used code. It is loaded one second after
   * the start, or on first use.
   */
  readonly cold: string | URL;
  /** The URL of `trampolines.wasm`, through which SQLite calls JavaScript functions. */
  readonly trampolines: string | URL;
}

/** Beside the engine's code, as the build puts them. */
export const SQLITE_URLS: SqliteUrls = {
  hot: new URL('../sqlite/sqlite3-hot.wasm', import.meta.url),
  cold: new URL('../sqlite/sqlite3-cold.wasm', import.meta.url),
  trampolines: new URL('../sqlite/trampolines.wasm', import.meta.url),
};

/**
 * Fetches and compiles the default engine. Rejects with `NOT_READY` when a URL does not answer with a module; the cold
 * half may come later.
 *
 * @example
 * const engine = await fetchSqliteEngine();
 */
export async function fetchSqliteEngine(urls: SqliteUrls = SQLITE_URLS): Promise<Engine> {
  const cold = new ColdHalf(new URL(urls.cold, globalThis.location?.href).href);
  const [hot, trampolines] = await Promise.all([
    fetchModule(urls.hot),
    fetchModule(urls.trampolines),
    mayBlock() ? null : cold.load(),
  ]);
  void cold.loadLater();
  return createSqliteEngine(await withProbed(ofHalves(hot, trampolines, cold)));
}
