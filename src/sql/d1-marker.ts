/**
 * The comment that puts a statement into D1's dialect. As part of the SQL, it passes through every protocol, the log and the
 * statement caches. It follows the first keyword, where SQLite neither stores it in the schema nor shows it in a column name.
 */
import { skipBlank } from './tokenizer.ts';

export const D1_MARKER = '/*ql:d1*/';

const KEYWORD = /[a-z]*/iy;
const EXPLAIN = /^(?:explain|query|plan)$/i;
const EXPLAIN_WORDS = 3;

/** Whether the statement at `from` has the marker. This decides the results of log entries from feature level 7. */
export function hasD1Marker(sql: string, from: number = 0): boolean {
  return sql.startsWith(D1_MARKER, endOfVerb(sql, from));
}

/** Marks the first statement of `sql`. */
export function withD1Marker(sql: string): string {
  const at = endOfVerb(sql, 0);
  const isInToken = /[\w$\u0080-\uffff]/.test(sql.charAt(at));
  if (isInToken || at === sql.length || sql.startsWith(D1_MARKER, at)) return sql;
  return sql.slice(0, at) + D1_MARKER + sql.slice(at);
}

/** The end of the first keyword after any EXPLAIN QUERY PLAN. */
function endOfVerb(sql: string, from: number): number {
  let at = from;
  for (let words = 0; words <= EXPLAIN_WORDS; words++) {
    KEYWORD.lastIndex = skipBlank(sql, at, true);
    const word = KEYWORD.exec(sql)?.[0] ?? '';
    at = KEYWORD.lastIndex;
    if (!EXPLAIN.test(word)) break;
  }
  return at;
}
