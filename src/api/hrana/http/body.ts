/** What is checked of every HTTP request of Hrana before anything runs: the database that it names, and its JSON under any media type. */
import { QuorliteError } from '../../../wire/error.ts';
import type { Call } from '../../context.ts';
import { MAIN, requireMain } from '../../database-name.ts';
import type { RequestHeaders } from '../../messages.ts';
import { parseMessage } from '../parse.ts';
import { type Fields, has, textIn } from '../requests.ts';

/** The body. */
export function bodyOfCall({ api, request }: Call): Fields | Promise<Fields> {
  const { headers, arrived } = request;
  checkHeaders(headers);
  const most = api.limits.maxBodyBytes;
  if (arrived !== undefined && arrived.length <= most) return parseMessage(api, arrived);
  return api.bodies.bytes(request, most).then((bytes) => parseMessage(api, bytes));
}

/** Throws for the name of another database, and for an idempotency key. */
export function checkHeaders(headers: RequestHeaders): void {
  requireMain(headers.get('x-namespace') ?? MAIN);
  if (headers.has('idempotency-key')) {
    throw new QuorliteError('BAD_REQUEST', 'Hrana does not support Idempotency-Key', {
      hint: 'use POST /v1/txn',
    });
  }
}

/** Its baton; null asks for a new stream. */
export function batonIn(body: Fields): string | null {
  return (has(body, 'baton') && textIn(body, 'baton')) || null;
}
