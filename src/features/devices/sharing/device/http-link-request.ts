/**
 * One call of a shared device, as a protocol of the HTTP call loop. It has no overall timeout, and fails when it stops making
 * progress. The device's own backoff follows a failure, because it works offline meanwhile.
 */
import { callFetch } from '../../../../client/local-error.ts';
import { diagnoseUrl, explainResponse, problemIn } from '../../../../client/remote/diagnose-url.ts';
import type { Attempt } from '../../../../client/remote/http/attempt.ts';
import { HttpCall, type HttpProtocol, RETRY_MS } from '../../../../client/remote/http/call.ts';
import type { HttpNodes } from '../../../../client/remote/http/nodes.ts';
import { outcomeAfter } from '../../../../client/remote/http/outcome.ts';
import { pooledFetch, uploadEnd, watchRequest } from '../../../../client/remote/http/probes.ts';
import { QUIET_MS } from '../../../../client/remote/http/silence.ts';
import { errorFromProblem } from '../../../../client/remote/http-json.ts';
import { setLenientTimeout } from '../../../../client/remote/lenient-timeout.ts';
import { withOutcome } from '../../../../client/remote/retry-policy.ts';
import { type ClientClock, randomId } from '../../../../client/remote/runtime.ts';
import type { TokenSource } from '../../../../client/remote/token-source.ts';
import { type ErrorCode, QuorliteError } from '../../../../util/error.ts';
import { UPLOAD_BYTES } from '../../../../util/slow-transfer.ts';
import { bearerHeader, maySendToken } from '../../../../wire/access/token-format.ts';
import { callParameter } from '../../../../wire/pending-call.ts';
import { concatBytes } from '../../../../wire/stream/frame-splitter.ts';

const BINARY = 'application/octet-stream';
const PROBLEM = 'application/problem+json';
/** A part of a pull is far smaller. The results of an upload can reach several MiB. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;
const MAX_PROBLEM_BYTES = 65_536;
/** A request fails after this long without progress. */
const STALL_MS = 30_000;
const PROBE_MS = 5_000;
/** A call that nodes hand back is repeated for as long as a node would have held it. */
const HANDED_BACK_MS = 10_000;
/** Errors that are no reason to change to another node. */
const CALLER_ERRORS: readonly ErrorCode[] = ['RATE_LIMITED', 'ENTRY_TOO_LARGE'];
/** The errors of requests that reached no node. The device is then offline, and does not retry within the call. */
const NOT_FROM_NODE = new WeakSet<QuorliteError>();

export interface SyncRequest {
  readonly fetch: typeof fetch;
  readonly clock: ClientClock;
  /** The URLs of the nodes or the database. */
  readonly nodes: HttpNodes;
  readonly path: string;
  readonly token: string | TokenSource | undefined;
  readonly body: Uint8Array;
  /** How long the node may hold the request. */
  readonly holdMs: number;
  /** How long a large body may take to arrive. */
  readonly sendMs: number;
  readonly signal: AbortSignal;
  /** Called for the headers of a successful response, and for each part of its body. */
  readonly receiving?: (receivedBytes: number, headers: Headers, base: string) => void;
}

export function urlAt(base: string, path: string): string {
  return base.replace(/\/*(\?|$)/, `${path}$1`);
}

/** Returns the body of a successful response. Rejects with a `QuorliteError`. */
export function sendRequest(request: SyncRequest): Promise<Uint8Array> {
  const { clock, nodes, token, signal, holdMs } = request;
  let base: string | undefined;
  let retriesUntil: number | undefined;
  let mayRenew = typeof token === 'object';
  return new Promise((resolve, reject) => {
    const protocol: HttpProtocol<Uint8Array> = {
      clock: lenient(clock),
      limits: { signal, timeoutMs: STALL_MS + holdMs },
      token,
      // The cluster deduplicates the writes of an upload whatever its token, so both calls are as safe to repeat as a read.
      effect: 'read',
      send(attempt) {
        base = nodes.next();
        return sendAttempt(request, base, call, attempt);
      },
      review(error) {
        if (base === undefined) return error;
        // It is routine that a token expires while a pull waits.
        if (error.code === 'UNAUTHENTICATED' && mayRenew) {
          mayRenew = false;
          return [0, 0];
        }
        if (!CALLER_ERRORS.includes(error.code)) nodes.leave(base);
        if (error.code === 'NO_QUORUM' && !NOT_FROM_NODE.has(error) && nodes.urls.length > 1) {
          retriesUntil ??= clock.monotonicMs() + HANDED_BACK_MS;
          if (clock.monotonicMs() < retriesUntil) return RETRY_MS;
        }
        return withOutcome(error, outcomeAfter(error, call.inDoubt || call.open.size > 0));
      },
      timedOut() {
        if (base !== undefined) nodes.leave(base);
        const message = `${base}: the request made no progress for ${STALL_MS} ms`;
        return new QuorliteError('TIMEOUT', message, { outcome: 'unknown' });
      },
    };
    const call = new HttpCall(protocol, resolve, reject);
    call.start();
  });
}

/** A device may have been busy or asleep while its response arrived. */
function lenient(clock: ClientClock): ClientClock {
  const { timers, entropy } = clock;
  return {
    entropy,
    monotonicMs: () => clock.monotonicMs(),
    timers: {
      after: (ms, callback) => setLenientTimeout(timers, ms, callback),
      cancel: (cancel) => (cancel as () => void)(),
      soon: (callback) => timers.soon(callback),
    },
  };
}

async function sendAttempt(
  request: SyncRequest,
  base: string,
  call: HttpCall<Uint8Array>,
  attempt: Attempt,
): Promise<Uint8Array> {
  const { fetch, clock, nodes, holdMs } = request;
  const { token, signal } = attempt;
  if (!maySendToken(token, base.replace(/^http/, 'ws')))
    throw new QuorliteError('FORBIDDEN', `${base}: a JWT needs https`);
  const failover = nodes.urls.length > 1 ? '; failover=1' : '';
  const accept = BINARY + failover + callParameter(randomId(clock.entropy));
  const headers: Record<string, string> = { 'content-type': BINARY, accept };
  if (token !== undefined) headers['authorization'] = bearerHeader(token);
  const body = request.body as Uint8Array<ArrayBuffer>;
  const init = { method: 'POST', headers, body, redirect: 'manual', signal } as const;
  const silence = watchRequest({
    call,
    attempt,
    clock,
    send: fetch,
    url: base,
    urls: nodes.urls,
    uploadsUntil: uploadEnd(clock, body.length),
    probe: (node) => [urlAt(node, '/livez'), { accept }],
    repeatsUnreported: false,
    onSilence: (reachable) => nodes.leaveSilent(base, reachable),
  });
  silence.restart(holdMs + 2 * QUIET_MS);
  call.restartTimeout();
  const stopProbing = body.length > UPLOAD_BYTES ? probeUpload(request, base, call, attempt) : null;
  let response: Response | undefined;
  try {
    response = await pooledFetch(fetch, urlAt(base, request.path), init, 'unknown');
    const received = response.headers;
    // The links of devices pause often, and a repetition would start the download again.
    silence.stop();
    stopProbing?.();
    call.restartTimeout(STALL_MS);
    if (!response.ok || received.get('content-type') !== BINARY)
      throw await refusalIn(response, base);
    call.keepOnly(attempt);
    return await readBody(response, MAX_RESPONSE_BYTES, (bytes) => {
      call.restartTimeout(STALL_MS);
      request.receiving?.(bytes, received, base);
    });
  } catch (cause) {
    if (cause instanceof QuorliteError || attempt.isOver) throw cause;
    silence.stop();
    const error = cause as Error & { readonly cause?: Error };
    // Browsers hide the cause, which may be a refused origin.
    const problem = 'origin' in globalThis && !response ? await diagnoseUrl(base, fetch) : null;
    const reason = problem?.detail ?? `${base}: ${error?.cause?.message || error?.message}`;
    throw unreachable(reason, problem?.hint);
  }
}

/**
 * `fetch` does not report how much it has sent. Progress is presumed while the node responds to other requests. Returns a
 * function that stops this.
 */
function probeUpload(
  { fetch, clock, sendMs }: SyncRequest,
  base: string,
  call: HttpCall<Uint8Array>,
  attempt: Attempt,
): () => void {
  const { timers } = clock;
  let sendsUntil = clock.monotonicMs() + sendMs;
  async function probe(): Promise<void> {
    const init = { mode: 'no-cors', signal: attempt.signal } as const;
    const url = urlAt(base, '/livez');
    const response = await callFetch(fetch, url, init, 'unknown').catch(() => null);
    response?.body?.cancel().catch(() => {});
    if (clock.monotonicMs() > sendsUntil) return;
    if (response !== null) call.restartTimeout();
    timer = timers.after(PROBE_MS, probe);
  }
  function stop(): void {
    sendsUntil = -Infinity;
    timers.cancel(timer);
  }
  let timer = timers.after(PROBE_MS, probe);
  attempt.onEnd(stop);
  return stop;
}

async function readBody(
  response: Response,
  maxBytes: number,
  progressed?: (bytes: number) => void,
): Promise<Uint8Array> {
  const reader = response.body!.getReader();
  const parts: Uint8Array[] = [];
  for (let bytes = 0; bytes <= maxBytes;) {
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
  const error = new QuorliteError('NO_QUORUM', message, { outcome: 'unknown', hint });
  NOT_FROM_NODE.add(error);
  return error;
}
