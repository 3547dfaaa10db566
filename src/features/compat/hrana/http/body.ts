/**
 * Header checks and body parsing for Hrana over HTTP. The body is JSON regardless of its media
 * type.
 */

import type { Call } from '../../../../api/context.ts';
import { ENCRYPTION_KEY_HEADER } from '../../../../api/hrana-offer.ts';
import { badRequest } from '../../../../util/error.ts';
import { keyRefusal } from '../encryption-key.ts';
import { type Fields, has, parseMessage, textIn } from '../requests.ts';

export function bodyOfCall(call: Call): Fields | Promise<Fields> {
  const { api, request, claim } = call;
  const { arrived } = request;
  checkHeaders(call);
  const maxBytes = api.limits.maxBodyBytes;
  if (arrived !== undefined && arrived.length <= maxBytes) return parseMessage(api, claim, arrived);
  return api.bodies.bytes(call, maxBytes).then((bytes) => parseMessage(api, claim, bytes));
}

/** Rejects headers that the node cannot honour. */
export function checkHeaders({ request: { headers } }: Call<unknown>): void {
  if (headers.get(ENCRYPTION_KEY_HEADER)) throw keyRefusal();
  if (headers.has('idempotency-key')) {
    throw badRequest('Hrana does not support Idempotency-Key', 'use POST /v1/txn');
  }
}

/** Null requests a new stream. */
export function batonIn(body: Fields): string | null {
  return (has(body, 'baton') && textIn(body, 'baton')) || null;
}
