/** Which tables a read of a transaction is guarded by. */
import type { Reader } from '../../../wasm/engine.ts';
import { FEATURE_LEVELS } from '../../wire/feature-level.ts';
import { selectAllOf } from '../database/names.ts';
import { isRefusal, TableSources } from '../database/table-sources.ts';

/** Lower case; the authorizer has `named` some of them. */
export function readTables(reader: Reader, sql: string, named: readonly string[]): string[] {
  reader.setDeadline(Infinity);
  // SQLite names common table expressions, too, when a statement reads no column of them.
  return new TableSources(reader, FEATURE_LEVELS[1])
    .of(sql, named)
    .filter((name) => exists(reader, name));
}

function exists(reader: Reader, name: string): boolean {
  try {
    return reader.prepare(selectAllOf(name)) !== null;
  } catch (error) {
    if (isRefusal(error)) return false;
    throw error;
  }
}
