/** Maps errors to the codes and messages of libSQL's server, where an equivalent exists. */
import { reword } from '../../../state-machine/replay/rewording.ts';
import { type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { primaryName } from '../../../util/sqlite-codes.ts';
import { withHint } from '../../../wire/problem.ts';

const CODES: { readonly [code in ErrorCode]?: string } = {
  CONFLICT: 'SQLITE_BUSY',
  TRANSACTION_ENDED: 'TRANSACTION_CLOSED',
  RESULT_TOO_LARGE: 'RESPONSE_TOO_LARGE',
};

export function hranaError(code: string, message: string, hint?: string): QuorliteError {
  return new QuorliteError('BAD_REQUEST', message, { sqliteCode: code, hint });
}

/** `code` is SQLite's primary result code, as `@libsql/client` also reports it for local files. */
export function errorJson(error: QuorliteError): string {
  const { sqliteCode } = error;
  const primary = sqliteCode && primaryName(sqliteCode);
  return JSON.stringify({
    message: messageOf(reword(error)),
    code: error.code === 'FORBIDDEN' ? error.code : (CODES[error.code] ?? primary ?? error.code),
    extended_code: primary === sqliteCode ? undefined : sqliteCode,
  });
}

function messageOf(error: QuorliteError): string {
  // ORMs parse column names from the end of SQLite's message.
  if (error.code === 'SQL_CONSTRAINT') return error.message;
  // Retry loops match SQLite's text or the name of its code, and most clients show only the message.
  if (error.code === 'CONFLICT') {
    return `database is locked (SQLITE_BUSY): ${error.message}; the transaction was rolled back: run it again, or start it with BEGIN IMMEDIATE`;
  }
  if (error.outcome === 'not-applied') return withHint(error);
  return `${withHint(error)}; the write ${error.outcome === 'applied' ? 'was' : 'may have been'} applied`;
}
