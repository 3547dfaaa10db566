/**
 * Helpers for route handlers: common response headers and fields, request timeouts, and
 * cancellation.
 */
import { NODE_LIMITS } from '../config/limits.ts';
import type { Callback, ClusterSummary } from '../node/contract.ts';
import type { Deadline } from '../util/deadline.ts';
import { badRequest, QuorliteError } from '../util/error.ts';
import { described, integer, type JsonSchema, type Shape } from '../wire/json/shape.ts';
import { SIZE_HEADER } from '../wire/size-headers.ts';
import type { ApiContext, Call } from './context.ts';
import { type ApiResponse, BufferedResponse, onHangUp } from './http-types.ts';
import { bodyOf, type JsonText, joined } from './json/streaming.ts';

/** The cluster id and leader, as currently known to this node. */
export function summaryOf({ service }: ApiContext): ClusterSummary {
  return service.summary === undefined ? service.status() : service.summary();
}

export function jsonResponse(api: ApiContext, value: unknown, status: number = 200): Response {
  return new Response(JSON.stringify(value), { status, headers: responseHeaders(api) });
}

/**
 * A JSON response with the fields in `json` (`"rows":[],…`), followed by `index` and `history`, the
 * id of the cluster that the index belongs to.
 */
export function indexedResponse(
  { api }: Call<unknown>,
  json: JsonText,
  index: number,
  etag?: string,
  databaseBytes?: number,
): ApiResponse {
  const { clusterId, leader } = summaryOf(api);
  const text = joined('{', json, `,"index":${index},"history":"${clusterId}"}`);
  const headers = responseHeaders(api, leader);
  if (etag !== undefined) headers['etag'] = etag;
  if (databaseBytes !== undefined) headers[SIZE_HEADER] = String(databaseBytes);
  return textResponse(text, api, headers);
}

/** Buffers a string, and streams pieces as they are generated. */
export function textResponse(
  text: JsonText,
  api: ApiContext,
  headers: Record<string, string> = responseHeaders(api),
): ApiResponse {
  if (typeof text === 'string') return new BufferedResponse(text, headers);
  const response = new Response(bodyOf(text, api), { headers });
  streamed.add(response);
  return response;
}

export function responseHeaders(
  api: ApiContext,
  leader: number | null = summaryOf(api).leader,
): Record<string, string> {
  const headers: Record<string, string> = {
    'content-type': 'application/json',
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    'quorlite-served-by': String(api.service.id),
  };
  if (leader !== null) headers['quorlite-leader'] = String(leader);
  return headers;
}

const streamed = new WeakSet<Response>();

/** Whether the whole body is already in memory. */
export function isBuffered(response: Response): boolean {
  const type = response.headers.get('content-type') ?? '';
  return /^application\/(\w+\+)?json/.test(type) && !streamed.has(response);
}

export function setNodeHeaders(api: ApiContext, headers: Headers): void {
  headers.set('quorlite-served-by', String(api.service.id));
  let leader: number | null = null;
  try {
    leader = summaryOf(api).leader;
  } catch {
    // A failing node must still report the request's own error.
  }
  if (leader !== null) headers.set('quorlite-leader', String(leader));
}

export const timeoutShape: Shape<number> = integer(
  'Request timeout in milliseconds',
  1,
  NODE_LIMITS.maxRequestTimeoutMs.max,
);

/**
 * The requested timeout, or the node's default times `factor`. Throws `BAD_REQUEST` above the
 * limit.
 */
export function timeoutOf(
  call: Call<unknown>,
  requested: number | undefined,
  factor: number = 1,
): number {
  const { requestTimeoutMs, maxRequestTimeoutMs } = call.api.limits;
  if (requested === undefined) return Math.min(requestTimeoutMs * factor, maxRequestTimeoutMs);
  if (requested <= maxRequestTimeoutMs) return requested;
  throw badRequest(`timeoutMs must be at most ${maxRequestTimeoutMs}`);
}

/** Like `timeoutOf`. The default restarts while a long write runs, or data moves over a slow link between nodes. */
export function restartingTimeoutOf(
  call: Call<unknown>,
  requested: number | undefined,
  factor: number = 1,
): Deadline {
  return {
    timeoutMs: timeoutOf(call, requested, factor),
    waitForLongWrites: requested === undefined,
  };
}

export const TIMEOUT_QUERY = { timeoutMs: 'Request timeout in milliseconds' } as const;

export function timeoutQuery(call: Call<unknown>): number | undefined {
  const requested = call.query?.get('timeoutMs') ?? null;
  return requested === null ? undefined : timeoutShape.read(digits(requested), ['timeoutMs']);
}

/**
 * Parses a decimal path or query parameter. Anything else is returned as a string, for a shape to
 * reject.
 */
export function digits(value: string | undefined): number | string {
  return value !== undefined && /^\d{1,16}$/.test(value) ? Number(value) : String(value);
}

export const POSITION_SCHEMA: JsonSchema = {
  index: field('integer', 'Log index that the response reflects'),
  history: field('string', 'ID of the cluster that the index belongs to'),
};

/** A described value of a response. */
export function field(type: string | readonly string[], description: string): JsonSchema {
  return { type, description };
}

export function objectSchema(
  required: readonly string[],
  properties: JsonSchema,
  description?: string,
): JsonSchema {
  return { type: 'object', description, ...(required.length > 0 && { required }), properties };
}

/** An array of objects. */
export function arraySchema(
  required: readonly string[],
  properties: JsonSchema,
  description?: string,
): JsonSchema {
  return { type: 'array', description, items: objectSchema(required, properties) };
}

/** An object that the document defines once, under `name`. */
export function responseSchema(
  name: string,
  required: readonly string[],
  properties: JsonSchema,
): Shape<unknown> {
  return described(name, objectSchema(required, properties));
}

/** The schema of an `indexedResponse`. */
export function indexedSchema(
  name: string,
  required: readonly string[],
  properties: JsonSchema,
): Shape<unknown> {
  const all = { ...properties, ...POSITION_SCHEMA };
  return responseSchema(name, [...required, 'index', 'history'], all);
}

/**
 * Waits for a callback from the node. If the client disconnects first, cancels the operation and
 * throws `ABORTED`. A synchronous callback avoids the cost of subscribing to the request's signal.
 */
export function untilDone<T>(
  call: Call<unknown>,
  start: (resolve: (value: T) => void, reject: (error: QuorliteError) => void) => () => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let settled = false;
    let stopListening: (() => void) | undefined;
    function settle(): boolean {
      if (settled) return false;
      settled = true;
      stopListening?.();
      return true;
    }
    function aborted(): void {
      if (!settle()) return;
      cancel();
      reject(
        new QuorliteError('ABORTED', 'the client closed the connection', { outcome: call.outcome }),
      );
    }
    const cancel = start(
      (value) => {
        if (settle()) resolve(value);
      },
      (error) => {
        if (settle()) reject(error);
      },
    );
    if (!settled) stopListening = onHangUp(call.request, aborted);
  });
}

/** `untilDone` for an operation with a `Callback`. `start` returns its cancel function, if it has one. */
export function resultOf<T>(
  call: Call<unknown>,
  start: (done: Callback<T>) => (() => void) | void,
): Promise<T> {
  return untilDone(call, (resolve, reject) => {
    const cancel = start((error, value) => (error ? reject(error) : resolve(value!)));
    return () => cancel?.();
  });
}
