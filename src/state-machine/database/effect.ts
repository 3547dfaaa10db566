/**
 * Classifies which statements report `rowsAffected` and `lastInsertRowid`. SQLite's counters also
 * change on its internal writes.
 */
import { firstTokens } from './sql-text.ts';

/** `rows` reports `rowsAffected`. `inserts` also reports `lastInsertRowid`. */
export type Effect = 'none' | 'rows' | 'inserts';

const EFFECTS: { readonly [verb: string]: Effect } = {
  INSERT: 'inserts',
  REPLACE: 'inserts',
  // Any kind of statement may follow the common table expressions.
  WITH: 'inserts',
  UPDATE: 'rows',
  DELETE: 'rows',
};

export function effectOf(sql: string, from: number = 0): Effect {
  return EFFECTS[firstTokens(sql, from, 1)[0] ?? ''] ?? 'none';
}
