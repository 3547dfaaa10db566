/**
 * CORS headers and preflight responses. The API uses no cookies, so credentials are never allowed.
 */
import type { ApiRequest } from '../http-types.ts';

const ALLOWED_HEADERS =
  'Authorization, Content-Type, Idempotency-Key, If-Match, Last-Event-ID, Quorlite-Failover, Traceparent, Tracestate, X-Namespace';
const EXPOSED_HEADERS =
  'Quorlite-Served-By, Quorlite-Leader, Quorlite-Index, Quorlite-History, Quorlite-Sync, Quorlite-Database-Size, ETag, Retry-After, Allow';
const PREFLIGHT_SECONDS = '600';

export function corsHeaders(headers: Headers, origin: string): void {
  headers.set('access-control-allow-origin', origin);
  headers.set('access-control-expose-headers', EXPOSED_HEADERS);
  headers.append('vary', 'Origin');
}

/** The response to `OPTIONS`. `origin` is null for a same-origin request. */
export function preflight(
  origin: string | null,
  methods: readonly string[],
  request: ApiRequest,
): Response {
  const allow = methods.join(', ');
  const headers = new Headers({ allow, 'cache-control': 'no-store' });
  if (origin !== null) {
    headers.set('access-control-allow-methods', allow);
    headers.set('access-control-allow-headers', ALLOWED_HEADERS);
    headers.set('access-control-max-age', PREFLIGHT_SECONDS);
    if (request.headers.get('access-control-request-private-network') === 'true') {
      headers.set('access-control-allow-private-network', 'true');
    }
    corsHeaders(headers, origin);
  }
  return new Response(null, { status: 204, headers });
}
