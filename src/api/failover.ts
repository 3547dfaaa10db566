/** The opt-in of HTTP callers that repeat a request on another node while this one cannot serve. */
import { isEventSource } from '../wire/problem.ts';
import type { ApiRequest } from './http-types.ts';

export const FAILOVER_HEADER = 'Quorlite-Failover';

/**
 * The CORS preflight of a node before release 0.7 refuses the header, so web pages use a parameter of `Accept`. An
 * `EventSource` can send neither, and always reconnects.
 */
export function wantsFailover({ method, headers }: ApiRequest): boolean {
  const accept = headers.get('accept') ?? '';
  if (isEventSource(method, accept)) return true;
  return headers.get('quorlite-failover') === '1' || /;\s*failover=1\b/.test(accept);
}
