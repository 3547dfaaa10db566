/** Guesses whether a statement is a read, for callers that accept both reads and writes. */
import { skipBlank } from './tokenizer.ts';

const READS = /(?:select|values|with|explain|pragma)\b/iy;

/**
 * False if the statement is certainly not a read. SQLite decides the rest: `WITH … INSERT` fails
 * with `SQL_READ_ONLY`, and is then retried as a write.
 */
export function mayRead(sql: string): boolean {
  READS.lastIndex = skipBlank(sql, 0, true);
  return READS.test(sql);
}
