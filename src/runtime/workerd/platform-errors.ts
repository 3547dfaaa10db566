/** Translates the exceptions with which a stub reports that the platform has reset or throttled its Durable Object. */
import { refusalOf } from '../../api/problem.ts';
import { QuorliteError } from '../../util/error.ts';
import type { Fetcher } from './contract.ts';

/** Resets for CPU time, memory and slow storage are not marked `retryable`, and may be marked `overloaded`. */
const RESET = /\b(was|to be) reset\b|^Durable Object reset\b/;

/**
 * Sends a request to an object, and returns a failure of the platform as the node's own error response. A stub stays broken
 * after an exception, so each call needs a new one.
 */
export async function callObject(
  stub: Fetcher,
  input: string | Request,
  init?: RequestInit,
): Promise<Response> {
  try {
    return await stub.fetch(input, init);
  } catch (thrown) {
    const { url, method, headers } =
      typeof input === 'string' ? new Request(input, { ...init, body: null }) : input;
    const { pathname } = new URL(url);
    const isRead = method === 'GET' || method === 'HEAD' || pathname.endsWith('/v1/query');
    const error = platformError(thrown, isRead);
    if (error === null) throw thrown;
    return refusalOf({ method, headers }, error);
  }
}

/** The platform does not say whether the object had handled the request, so the outcome of a write is unknown. */
function platformError(thrown: unknown, isRead: boolean): QuorliteError | null {
  if (!(thrown instanceof Error)) return null;
  const { message, retryable, overloaded } = thrown as Error & Record<string, unknown>;
  const outcome = isRead ? 'not-applied' : 'unknown';
  const safely = isRead ? '' : '; repeat a write only with the same Idempotency-Key';
  if (RESET.test(message) || (retryable === true && overloaded !== true)) {
    return new QuorliteError('LEADER_CHANGED', `the Durable Object did not respond: ${message}`, {
      outcome,
      hint: `send the request again${safely}`,
    });
  }
  if (overloaded !== true) return null;
  return new QuorliteError('OVERLOADED', `the platform rejected the request: ${message}`, {
    outcome,
    hint: `send fewer requests to this database, and retry after a pause${safely}`,
  });
}
