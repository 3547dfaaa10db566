/**
 * Why a vertical tab behind other space is refused in CREATE, ALTER, VACUUM and EXPLAIN. SQLite takes it for
 * space. The engine, which looks at these words before it compiles, does not, and its limits would be passed. It cannot learn
 * to: entries below feature level 2 have to keep their results.
 */
import { QuorliteError } from '../../wire/error.ts';
import { endOfStatement, skipBlank } from '../sql-text.ts';

/** First letters of those statements; all others cost one look. */
const INITIAL = /[cave]/i;

/** Throws `SQL_NOT_ALLOWED` for the statement at `from`, if it is such a one. */
export function refuseVerticalTab(sql: string, from: number): void {
  if (!INITIAL.test(sql.charAt(skipBlank(sql, from, true)))) return;
  if (!/\s\v/.test(sql.slice(from, endOfStatement(sql, from)))) return;
  throw new QuorliteError('SQL_NOT_ALLOWED', 'a vertical tab is not allowed here');
}
