/**
 * Errors of the rqlite API. Statement errors appear among the results, and others set the HTTP
 * status.
 */
import { reword } from '../../../../state-machine/replay/rewording.ts';
import type { ErrorCode, QuorliteError } from '../../../../util/error.ts';
import { codeNumber } from '../../../../util/sqlite-codes.ts';
import { problemHeaders, withHint } from '../../../../wire/problem.ts';
import type { Result } from './results.ts';

/** rqlite's message for a write sent as a query. */
export const NOT_A_QUERY = 'attempt to change database via query operation';

const STATEMENT_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'BAD_REQUEST',
  'SQL_ERROR',
  'SQL_CONSTRAINT',
  'SQL_READ_ONLY',
  'SQL_NOT_ALLOWED',
  'SQL_TIMEOUT',
  'ENTRY_TOO_LARGE',
  'TRANSACTION_TOO_LARGE',
  'RESULT_TOO_LARGE',
]);

/** Whether the statement itself caused the error, and nothing was applied. */
export function isStatementError({ code, outcome }: QuorliteError): boolean {
  return outcome === 'not-applied' && STATEMENT_CODES.has(code);
}

export function failedResult(error: QuorliteError, operation: 'execute' | 'query'): Result {
  return {
    error: statementText(reword(error), operation),
    sqliteErrno: codeNumber(error.sqliteCode ?? ''),
  };
}

/** Programs match SQLite's own messages, so those get no hint. */
function statementText(error: QuorliteError, operation: 'execute' | 'query'): string {
  const { code, message } = error;
  if (code === 'SQL_READ_ONLY' && operation === 'query') return NOT_A_QUERY;
  if (code === 'SQL_TIMEOUT') return `${operation} timeout`;
  const control = /^(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE) is not allowed/.exec(message);
  if (control)
    return `${control[0]} here: send a whole transaction in one request, with ?transaction`;
  return code === 'SQL_ERROR' || code === 'SQL_CONSTRAINT' ? message : withHint(error);
}

/** The response to a request that failed as a whole. rqlite also uses 401 for missing rights. */
export function refusal(error: QuorliteError): Response {
  const status = error.code === 'FORBIDDEN' ? 401 : error.status;
  const headers = new Headers(problemHeaders(error));
  headers.set('content-type', 'text/plain; charset=utf-8');
  if (error.code === 'UNAUTHENTICATED') headers.set('www-authenticate', 'Basic realm="rqlite"');
  return new Response(`${refusalText(error)}\n`, { status, headers });
}

function refusalText(error: QuorliteError): string {
  if (error.code === 'UNAUTHENTICATED')
    return `${error.message}; with Basic auth the token is the password`;
  if (error.outcome !== 'not-applied') return `${withHint(error)} (outcome: ${error.outcome})`;
  return error.code === 'NO_QUORUM' ? 'leader not found' : withHint(error);
}
