/**
 * Makes SQLite 3.55 store -0 as 0 in numeric columns, as earlier releases did (docs/engines.md). The builds from source
 * get the same change in `../fast/build/toolchain.mjs`.
 *
 * This is not part of `instrument`, because it changes results. An earlier release can load the official file too, so that
 * file's hash must keep identifying the unpatched engine.
 */
import { createHash } from 'node:crypto';
import { SQLITE_HASH } from './sqlite-hash.ts';

/** The offset of the `i64.lt_s` with which `sqlite3VdbeIntegerAffinity` computes `signbit(r)`, as `bits < 0`. */
const SIGN_TEST = 0x1aeac;
/** `i64.lt_u`, for which no value is below 0. */
const UNSIGNED_LESS = 0x54;

/** Returns the patched copy of this release's official `sqlite3.wasm`. Throws for another build. */
export function patch(official: Uint8Array): Uint8Array<ArrayBuffer> {
  const patched = new Uint8Array(official);
  patched[SIGN_TEST] = UNSIGNED_LESS;
  const hash = createHash('sha256').update(patched).digest('hex');
  if (hash !== SQLITE_HASH)
    throw new Error(`the patched sqlite3.wasm has the SHA-256 ${hash}, not ${SQLITE_HASH}`);
  return patched;
}
