/**
 * Keeps the wording of Quorlite's errors out of hashed state, so that a release can reword an error without a new feature
 * level. Before `Since.wordingFreeState`, messages were stored, digested and counted: see `replay/rewording.ts`.
 */
import type { QuorliteError } from '../util/error.ts';

/** What an error counts towards a limit that decides whether a write is applied. */
export const ERROR_BYTES = 256;

/** Only SQLite raises these, with its own text or that of the schema's `RAISE`. Quorlite also checks foreign keys itself. */
const RAISED_BY_ENGINE: readonly string[] = [
  'SQLITE_CONSTRAINT_CHECK',
  'SQLITE_CONSTRAINT_DATATYPE',
  'SQLITE_CONSTRAINT_NOTNULL',
  'SQLITE_CONSTRAINT_PRIMARYKEY',
  'SQLITE_CONSTRAINT_ROWID',
  'SQLITE_CONSTRAINT_TRIGGER',
  'SQLITE_CONSTRAINT_UNIQUE',
];

/** The message of a violated constraint, which the engine in force determines. Empty for any other error. */
export function engineMessage({ sqliteCode = '', message }: QuorliteError): string {
  return RAISED_BY_ENGINE.includes(sqliteCode) ? message : '';
}
