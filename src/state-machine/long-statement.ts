/** Refuses a statement longer than `sqlBytes`, as SQLite would, which reads that far first. */
import { QuorliteError } from '../wire/error.ts';
import { isLongerThan } from './sql-text.ts';

/**
 * Throws the error that SQLite would for a statement of more than `sqlBytes` characters, without
 * SQLite having to parse it.
 */
export function refuseLongStatement(
  sql: string,
  from: number,
  sqlBytes: number,
  statement?: number,
): void {
  if (!isLongerThan(sql, from, sqlBytes)) return;
  throw new QuorliteError('SQL_ERROR', 'string or blob too big', {
    sqliteCode: 'SQLITE_TOOBIG',
    statement,
    hint: 'the cluster settings valueBytes and sqlBytes bound values and statements',
  });
}
