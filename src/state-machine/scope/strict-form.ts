/** Rewrites a write so that it fails at the conflicts that it must not resolve. */
import { SqlError } from '../../../wasm/engine.ts';
import type { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { quotedName } from '../../sql/names.ts';
import { endBefore, withClause, writeHeadOf } from './write-syntax.ts';

export interface StrictForm {
  /** The word after OR, or ''. */
  readonly clause: string;
  /** An additional upsert, or ''. Unlike the clause, it does not reach into triggers. */
  readonly upsert: string;
}

export const SKIP_DUPLICATES = 'ON CONFLICT DO NOTHING';
export const TRAP_MESSAGE = 'integer overflow';

/** An upsert that fails with `TRAP_MESSAGE`. RAISE is not available outside triggers. */
export function trapDuplicates(column: string): string {
  return `ON CONFLICT DO UPDATE SET ${quotedName(column)} = NULL WHERE abs(-9223372036854775808)`;
}

export function inForm(sql: string, { clause, upsert }: StrictForm): string {
  const end = endBefore(sql, 'returning', ';');
  return withClause(`${sql.slice(0, end)} ${upsert} ${sql.slice(end)}`, writeHeadOf(sql)!, clause);
}

/** The form that adds an upsert to an INSERT. There is none for a view, DEFAULT VALUES, or after an upsert for every key. */
export function upsertForm(
  inspector: Inspector,
  sql: string,
  clause: string,
  upsert: string,
): StrictForm | undefined {
  // Directly after FROM, the ON would belong to a join.
  const forms = [upsert, `WHERE 1 ${upsert}`].map((text) => ({ clause, upsert: text }));
  return forms.find((form) => compiles(inspector, inForm(sql, form)));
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
