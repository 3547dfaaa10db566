/**
 * Replaces `previous-module.ts` in a bundle without the `worker` condition, because released workerd configurations
 * list no module for the previous engine (decision 0050).
 */
import { fromBase64 } from '@exodus/bytes/base64.js';
import { QuorliteError } from '../../src/util/error.ts';

/** The build inserts it. */
declare const PREVIOUS_BASE64: string;

// Only a starting Worker may compile.
const sqlite = compile();

function compile(): WebAssembly.Module | null {
  try {
    return new WebAssembly.Module(fromBase64(PREVIOUS_BASE64));
  } catch {
    return null;
  }
}

export function previousSqlite(): WebAssembly.Module {
  if (sqlite !== null) return sqlite;
  throw new QuorliteError(
    'CONFIG_INVALID',
    'this Worker may not compile SQLite: add the compatibility flag allow_eval_during_startup',
  );
}
