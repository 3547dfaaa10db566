/**
 * Rewrites a write so that it fails at the conflicts that it must not resolve, and at some others. It takes the place of traps
 * on the sql.js engine, where REPLACE can overwrite a row without a `Delete`.
 */
import { SqlError } from '../../../wasm/engine.ts';
import type { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { quotedName } from '../../sql/names.ts';
import { endBefore, type WriteHead } from './write-syntax.ts';

export const DUPLICATE_MESSAGE = 'integer overflow';

/**
 * Adds an upsert that fails with `DUPLICATE_MESSAGE`, because RAISE is not available outside triggers. That is impossible for
 * an UPDATE, a view, DEFAULT VALUES, or after an upsert for every key.
 */
export function failingAtDuplicates(
  inspector: Inspector,
  sql: string,
  { verb, table }: WriteHead,
): string | undefined {
  if (verb !== 'insert') return undefined;
  const column = String(inspector.rows(`PRAGMA table_info(${quotedName(table)})`).at(-1)?.[1]);
  const upsert = `ON CONFLICT DO UPDATE SET ${quotedName(column)} = NULL WHERE abs(-9223372036854775808)`;
  const end = endBefore(sql, 'returning', ';');
  // Directly after FROM, the ON would belong to a join.
  return [upsert, `WHERE 1 ${upsert}`]
    .map((text) => `${sql.slice(0, end)} ${text} ${sql.slice(end)}`)
    .find((form) => compiles(inspector, form));
}

function compiles(inspector: Inspector, sql: string): boolean {
  try {
    inspector.value(`EXPLAIN QUERY PLAN ${sql}`);
    return true;
  } catch (error) {
    if (error instanceof SqlError && error.kind === 'sql') return false;
    throw error;
  }
}
