/** One HTTP request of a shared device. It has no overall timeout, and fails when it stops making progress. */
import { callFetch } from '../../client/local-error.ts';
import { diagnoseUrl, explainResponse, problemIn } from '../../client/remote/diagnose-url.ts';
import { errorFromProblem } from '../../client/remote/http-json.ts';
import { setLenientTimeout } from '../../client/remote/lenient-timeout.ts';
import type { ClientClock } from '../../client/remote/runtime.ts';
import { QuorliteError } from '../../util/error.ts';
import { UPLOAD_BYTES } from '../../util/slow-transfer.ts';
import { bearerHeader } from '../../wire/access/token-format.ts';
import { concatBytes } from '../../wire/stream/frame-splitter.ts';

const BINARY = 'application/octet-stream';
const PROBLEM = 'application/problem+json';
/** A part of a pull is far smaller. The results of an upload can reach several MiB. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;
const MAX_PROBLEM_BYTES = 65_536;
/** A request fails after this long without progress. */
const STALL_MS = 30_000;
const PROBE_MS = 5_000;

export interface SyncRequest {
  readonly fetch: typeof fetch;
  readonly clock: ClientClock;
  /** The URL of the node or database. */
  readonly base: string;
  readonly path: string;
  readonly token: string | undefined;
  readonly body: Uint8Array;
  /** How long the node may hold the request. */
  readonly holdMs: number;
  /** How long a large body may take to arrive. */
  readonly sendMs: number;
  readonly signal: AbortSignal;
  /** Called for the headers of a successful response, and for each part of its body. */
  readonly receiving?: (receivedBytes: number, headers: Headers) => void;
}

export function urlAt(base: string, path: string): string {
  return base.replace(/\/*(\?|$)/, `${path}$1`);
}

/** Returns the body of a successful response. Rejects with a `QuorliteError`. */
export async function sendRequest(request: SyncRequest): Promise<Uint8Array> {
  const { fetch, base, token } = request;
  const headers: Record<string, string> = { 'content-type': BINARY };
  if (token !== undefined) headers['authorization'] = bearerHeader(token);
  const watch = new ProgressWatch(request);
  const body = request.body as Uint8Array<ArrayBuffer>;
  const init = { method: 'POST', headers, body, redirect: 'manual', signal: watch.signal } as const;
  let response: Response | undefined;
  try {
    response = await callFetch(fetch, urlAt(base, request.path), init, 'unknown');
    const received = response.headers;
    watch.received();
    if (!response.ok || received.get('content-type') !== BINARY)
      throw await refusalIn(response, base);
    return await readBody(response, MAX_RESPONSE_BYTES, (bytes) => {
      watch.received();
      request.receiving?.(bytes, received);
    });
  } catch (cause) {
    const error = watch.signal.aborted ? watch.signal.reason : cause;
    if (error instanceof QuorliteError) throw error;
    // Browsers hide the cause, which may be a refused origin.
    const mayBeCors = 'origin' in globalThis && !response && !watch.signal.aborted;
    const problem = mayBeCors ? await diagnoseUrl(base, fetch) : null;
    const reason = problem?.detail ?? `${base}: ${error?.cause?.message || error?.message}`;
    throw unreachable(reason, problem?.hint);
  } finally {
    watch.stop();
  }
}

/** Aborts its signal when a request stalls or is cancelled. */
class ProgressWatch {
  readonly #controller = new AbortController();
  readonly signal: AbortSignal = this.#controller.signal;
  readonly #request: SyncRequest;
  #sendsUntil: number;
  #cancelTimeout: (() => void) | undefined;
  #cancelProbe: (() => void) | undefined;

  constructor(request: SyncRequest) {
    this.#request = request;
    this.#sendsUntil = request.clock.monotonicMs() + request.sendMs;
    this.#allow(STALL_MS + request.holdMs);
    if (request.body.length > UPLOAD_BYTES) this.#probeLater();
    request.signal.addEventListener('abort', () => this.stop());
    if (request.signal.aborted) this.stop();
  }

  received(): void {
    this.#sendsUntil = -Infinity;
    this.#cancelProbe?.();
    this.#allow(STALL_MS);
  }

  stop(reason?: QuorliteError): void {
    this.#sendsUntil = -Infinity;
    this.#cancelTimeout?.();
    this.#cancelProbe?.();
    this.#controller.abort(reason);
  }

  #allow(ms: number): void {
    const { clock, base } = this.#request;
    this.#cancelTimeout?.();
    this.#cancelTimeout = setLenientTimeout(clock.timers, ms, () => {
      const message = `${base}: the request made no progress for ${ms} ms`;
      this.stop(new QuorliteError('TIMEOUT', message, { outcome: 'unknown' }));
    });
  }

  /** `fetch` does not report how much it has sent. Progress is presumed while the node responds to other requests. */
  #probeLater(): void {
    const { fetch, clock, base, holdMs } = this.#request;
    const probe = async (): Promise<void> => {
      const init = { mode: 'no-cors', signal: this.signal } as const;
      const url = urlAt(base, '/livez');
      const response = await callFetch(fetch, url, init, 'unknown').catch(() => null);
      response?.body?.cancel().catch(() => {});
      if (clock.monotonicMs() > this.#sendsUntil) return;
      if (response !== null) this.#allow(STALL_MS + holdMs);
      this.#probeLater();
    };
    this.#cancelProbe = setLenientTimeout(clock.timers, PROBE_MS, () => void probe(), 1);
  }
}

async function readBody(
  response: Response,
  maxBytes: number,
  progressed?: (bytes: number) => void,
): Promise<Uint8Array> {
  const reader = response.body!.getReader();
  const parts: Uint8Array[] = [];
  for (let bytes = 0; bytes <= maxBytes; ) {
    progressed?.(bytes);
    const { done, value } = await reader.read();
    if (done) return concatBytes(parts, bytes);
    parts.push(value);
    bytes += value.length;
  }
  throw new Error(`the response exceeds ${maxBytes} bytes`);
}

/** The response of another server, such as a captive portal, must not look like a refusal of the device's writes. */
async function refusalIn(response: Response, base: string): Promise<QuorliteError> {
  if (response.headers.get('content-type')?.startsWith(PROBLEM)) {
    const body = await readBody(response, MAX_PROBLEM_BYTES);
    const problem = await problemIn(new Response(body as Uint8Array<ArrayBuffer>));
    if (problem !== null) return errorFromProblem({ ...problem });
  }
  // The device then sends fewer writes in each upload.
  if (response.status === 413)
    return new QuorliteError('ENTRY_TOO_LARGE', `${base}: a proxy refused the size of the request`);
  const { detail, hint } = await explainResponse(response, base);
  return unreachable(detail, hint);
}

function unreachable(message: string, hint: string | undefined): QuorliteError {
  return new QuorliteError('NO_QUORUM', message, { outcome: 'unknown', hint });
}
