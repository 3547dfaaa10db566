/** Loads another published build of SQLite's official `sqlite3.wasm`, on servers and in browsers. */
import { sha256 } from '@noble/hashes/sha2.js';
import { QuorliteError } from '../../src/wire/error.ts';
import { hexOf } from '../../src/wire/hex.ts';
import type { Engine } from '../engine.ts';
import { engineOfParts } from '../reader-thread/engine-of-parts.ts';

/** The engine shares all other modules with `base`, the default engine. Rejects with `CONFIG_INVALID`. */
export async function loadOtherBuild(
  base: Engine,
  place: string,
  read: () => Promise<Uint8Array<ArrayBuffer>>,
): Promise<Engine> {
  try {
    const bytes = await read();
    const parts = base.parts!;
    const modules = { ...parts.modules, sqlite: await WebAssembly.compile(bytes) };
    return await engineOfParts({ ...parts, hash: hexOf(sha256(bytes)), modules });
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuorliteError('CONFIG_INVALID', `the engine ${place} cannot be loaded: ${reason}`, {
      hint: 'name the sqlite3.wasm of a version of @sqlite.org/sqlite-wasm that this release can run',
      cause,
    });
  }
}
