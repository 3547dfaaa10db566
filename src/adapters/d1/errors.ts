/** Errors in D1's words, which programs and ORMs match on: `D1_ERROR: UNIQUE constraint failed: t.a: SQLITE_CONSTRAINT`. */
import { isClientError, wholeMessage } from '../sqlite-error.ts';

/** Its `cause` has the text alone, and the client's error as its own cause. */
export function d1Error(code: string, text: string, cause?: Error): Error {
  return new Error(`${code}: ${text}`, { cause: new Error(text, cause && { cause }) });
}

/** Throws a client's error under one of D1's codes, any other as it is. */
export function throwAsD1(error: unknown, code: string): never {
  if (!isClientError(error)) throw error;
  const { sqliteCode, statement } = error;
  const isSqlites = error.code === 'SQL_ERROR' || error.code === 'SQL_CONSTRAINT';
  const where =
    code === 'D1_EXEC_ERROR' && statement !== undefined
      ? `Error in statement ${statement + 1}: `
      : '';
  const primary = sqliteCode?.split('_', 2).join('_');
  const name =
    primary === sqliteCode ? (primary ?? error.code) : `${primary} (extended: ${sqliteCode})`;
  throw d1Error(code, `${where}${isSqlites ? error.message : wholeMessage(error)}: ${name}`, error);
}
