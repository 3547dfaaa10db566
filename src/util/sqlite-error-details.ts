/** Derives `sqliteErrno` and `constraint` from SQLite's error code and message. */
import { type Constraint, constraintOf } from './constraint.ts';
import { codeNumber } from './sqlite-codes.ts';

export interface SqliteErrorDetails {
  readonly sqliteErrno: number | undefined;
  readonly constraint: Constraint | undefined;
}

export function parseSqliteError(sqliteCode: string, message: string): SqliteErrorDetails {
  return {
    sqliteErrno: codeNumber(sqliteCode),
    constraint: constraintOf(sqliteCode, message),
  };
}
