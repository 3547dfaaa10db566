/** How a refused HTTP request looks to a client of libSQL, which shows `message` and `code` of plain JSON alone. */
import type { QuorliteError } from '../../wire/error.ts';
import { problemHeaders } from '../problem.ts';

/** The message of an error with its hint: Hrana has no field for that. */
export function withHint({ message, hint }: QuorliteError): string {
  return hint === undefined ? message : `${message}; ${hint}`;
}

/** The error as a response. */
export function hranaRefusal(error: QuorliteError): Response {
  const message = withHint(error);
  // The client for Go shows only the field `error`.
  const body = { message, code: error.sqliteCode ?? error.code, error: message };
  const headers = { ...problemHeaders(error), 'content-type': 'application/json' };
  return new Response(JSON.stringify(body), { status: error.status, headers });
}
