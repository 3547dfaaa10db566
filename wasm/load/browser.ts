/**
 * Loads the default engine by URL.
 *
 * Quorlite 0.1 and 0.2 split SQLite into `sqlite3-hot.wasm` and `sqlite3-cold.wasm`, and applications list those names in
 * copy scripts and service workers. The complete `sqlite3.wasm` is therefore published under the first name, and the
 * previous engine under the second (decision 0020).
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Engine } from '../engine.ts';
import { hasRowidHook } from '../meter/meter.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { withProbed } from '../sqlite/known.ts';
import { download, fetchModule, loading } from './fetch-module.ts';
import { engineHash, PREVIOUS_HASH } from './sqlite-hash.ts';

/** The URLs of the engine's WebAssembly files. */
export interface SqliteUrls {
  /** The URL of `sqlite3-hot.wasm`, which contains all of SQLite. */
  readonly hot: string | URL;
  /** The URL of `sqlite3-cold.wasm`, which loads only for data or clusters of releases before 0.6. Default: next to `hot`. */
  readonly cold?: string | URL | undefined;
  /** The URL of `trampolines.wasm`, through which SQLite calls JavaScript functions. */
  readonly trampolines: string | URL;
}

/** The build rewrites these paths to the published locations. */
const SQLITE_URLS: SqliteUrls = {
  hot: new URL('../sqlite/sqlite3-hot.wasm', import.meta.url),
  trampolines: new URL('../sqlite/trampolines.wasm', import.meta.url),
};
const PREVIOUS_URL = new URL('../sqlite/sqlite3-cold.wasm', import.meta.url);

/** Downloads and compiles the default engine. Rejects with `NOT_READY` if a URL does not return a usable module. */
export async function fetchSqliteEngine(urls: SqliteUrls = SQLITE_URLS): Promise<Engine> {
  const [sqlite, trampolines] = await Promise.all([
    loading(urls.hot, () => fetchSqlite(urls.hot)),
    fetchModule(urls.trampolines),
  ]);
  return createSqliteEngine(await withProbed({ ...sqlite, trampolines }));
}

/** Downloads the engine of earlier releases from `urls`, or else from its default place. Rejects with `NOT_READY`. */
export async function fetchPreviousEngine(current: Engine, urls?: SqliteUrls): Promise<Engine> {
  const url = urls
    ? (urls.cold ?? String(urls.hot).replace(/[^/?]*(\?.*)?$/, 'sqlite3-cold.wasm'))
    : PREVIOUS_URL;
  const sqlite = await loading(url, () =>
    fetchPrevious(url).catch((error) =>
      urls ? fetchPrevious(PREVIOUS_URL) : Promise.reject(error),
    ),
  );
  const trampolines = current.parts!.modules['trampolines']!;
  return createSqliteEngine({ sqlite, trampolines, hash: PREVIOUS_HASH });
}

async function fetchPrevious(url: string | URL): Promise<WebAssembly.Module> {
  for (const cache of ['default', 'reload'] as const) {
    const bytes = await download(url, cache === 'default' ? {} : { cache });
    if (engineHash(await hashOf(bytes)) === PREVIOUS_HASH) return WebAssembly.compile(bytes);
  }
  throw new Error('it has other content; copy it from the package again');
}

async function fetchSqlite(
  url: string | URL,
): Promise<{ sqlite: WebAssembly.Module; hash: string }> {
  // After an upgrade, the HTTP cache may still hold an earlier release's file.
  for (const cache of ['default', 'reload'] as const) {
    const bytes = await download(url, cache === 'default' ? {} : { cache });
    const [sqlite, hash] = await Promise.all([WebAssembly.compile(bytes), hashOf(bytes)]);
    if (WebAssembly.Module.customSections(sqlite, 'split').length > 0) continue;
    if (cache === 'default' && engineHash(hash) === PREVIOUS_HASH) continue;
    if (hasRowidHook(sqlite)) return { sqlite, hash: engineHash(hash) };
    // It is an official build, such as the file of Quorlite 0.3, or the file of Quorlite 0.4.
    const { instrument } = await import('../meter/instrument.ts');
    const instrumented = await WebAssembly.compile(instrument(new Uint8Array(bytes)));
    return { sqlite: instrumented, hash: engineHash(hash) };
  }
  throw new Error('it belongs to an earlier release; copy it from the package again');
}

/** Insecure contexts have no `crypto.subtle`. */
async function hashOf(bytes: ArrayBuffer): Promise<string> {
  const subtle = globalThis.crypto?.subtle;
  if (subtle === undefined) return bytesToHex(sha256(new Uint8Array(bytes)));
  return bytesToHex(new Uint8Array(await subtle.digest('SHA-256', bytes)));
}
