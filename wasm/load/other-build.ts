/** Loads another published build of SQLite's official `sqlite3.wasm`, on servers and in browsers. */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { must } from '../../src/util/assert.ts';
import { QuorliteError } from '../../src/util/error.ts';
import type { Engine } from '../engine.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { withProbed } from '../sqlite/known.ts';
import { engineHash } from './sqlite-hash.ts';

/** The engine shares all other modules with `base`, the default engine. Rejects with `CONFIG_INVALID`. */
export async function loadOtherBuild(
  base: Engine,
  place: string,
  read: () => Promise<Uint8Array<ArrayBuffer>>,
  instrument: typeof import('../meter/instrument.ts').instrument,
): Promise<Engine> {
  try {
    const bytes = await read();
    const sqlite = await WebAssembly.compile(instrument(bytes));
    const trampolines = must(base.parts!.modules['trampolines']);
    return createSqliteEngine(
      await withProbed({ sqlite, trampolines, hash: engineHash(bytesToHex(sha256(bytes))) }),
    );
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuorliteError('CONFIG_INVALID', `the engine ${place} cannot be loaded: ${reason}`, {
      hint: 'name the sqlite3.wasm of a version of @sqlite.org/sqlite-wasm that this release can run',
      cause,
    });
  }
}
