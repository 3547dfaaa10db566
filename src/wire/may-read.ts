/** Which statements are tried as reads by whoever does not know what they do. */
import { skipBlank } from './sql-tokenizer.ts';

const READS = /(?:select|values|with|explain|pragma)\b/iy;

/** False for what is certainly no read. SQLite decides about the rest: `WITH … INSERT` is answered with `SQL_READ_ONLY`, and then is a write. */
export function mayRead(sql: string): boolean {
  READS.lastIndex = skipBlank(sql, 0, true);
  return READS.test(sql);
}
