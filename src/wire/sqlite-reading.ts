/** Derives `sqliteErrno` and `constraint` from SQLite's error code and message. */
import { type Constraint, constraintOf } from './constraint.ts';
import { codeNumber } from './sqlite-codes.ts';

export interface SqliteReading {
  readonly sqliteErrno: number | undefined;
  readonly constraint: Constraint | undefined;
}

export function readSqlite(sqliteCode: string, message: string): SqliteReading {
  return {
    sqliteErrno: codeNumber(sqliteCode),
    constraint: constraintOf(sqliteCode, message),
  };
}
