/**
 * The JSON requests of `connectSql`, as a protocol of the HTTP call loop. A write keeps its idempotency key once an attempt may
 * have been applied.
 */

import { type Outcome, QuorliteError } from '../../util/error.ts';
import { portableTimeZone } from '../../util/time-zone.ts';
import { bearerHeader, type TokenFunction } from '../../wire/access/token-format.ts';
import { callParameter } from '../../wire/pending-call.ts';
import { SIZE_HEADER } from '../../wire/size-headers.ts';
import { zoneParameter } from '../../wire/time-zone-parameter.ts';
import { isOutOfOrder } from '../../wire/write-order.ts';
import { clientClosed } from '../abort.ts';
import type { CallLimits } from '../driver.ts';
import { responseText } from '../response-text.ts';
import { diagnoseUrl, explainResponse, isProblem } from './diagnose-url.ts';
import { type Attempt, optionalController } from './http/attempt.ts';
import { HttpCall, type HttpProtocol, RETRY_MS } from './http/call.ts';
import { startTimer } from './http/clock.ts';
import { HttpNodes } from './http/nodes.ts';
import { RECORDED_ERRORS } from './http/outcome.ts';
import { PAUSE_MS, pooledFetch, uploadEnd, watchRequest } from './http/probes.ts';
import type { QueuedWrite } from './http/write-queue.ts';
import { errorFromProblem, jsonText } from './http-json.ts';
import { markRequest } from './request-mark.ts';
import { isTokenTrouble, nodeTimeoutMs, timedOut, withSqliteDetails } from './retry-policy.ts';
import { type ClientClock, randomFraction } from './runtime.ts';
import type { WriteKey } from './sql-client-key.ts';
import { TokenSource } from './token-source.ts';

export interface SqlRequest {
  readonly path: string;
  /** The fields of a `POST` body besides `timeoutMs`; null for a `GET`. */
  readonly body: { readonly [name: string]: unknown } | null;
  readonly limits: CallLimits;
  /** The idempotency key of a write; null for a read. */
  readonly key: WriteKey | null;
  /** The place of a write among the client's pending ones. */
  readonly queued?: QueuedWrite;
  readonly onSize?: ((bytes: number) => void) | undefined;
  /** The next poll follows anyway. Probes for each of them would congest a slow link. */
  readonly isPoll?: boolean;
}

export interface ResponseBody {
  readonly [name: string]: unknown;
  readonly index: number;
  readonly history: string;
}

/** A transfer that has started over this often would never finish. */
const MAX_SETBACKS = 3;
/** Status requests per default timeout, while a write or an upload has no response. */
const POLLS = 8;
const JSON_TYPE = 'application/json';

/** The state of a call across its attempts. */
interface Transfer {
  readonly call: HttpCall<ResponseBody>;
  readonly tokens: string | TokenSource | undefined;
  /** The node of the latest attempt. */
  url?: string;
  /** Attempts that failed after their transfer had progressed. */
  setbacks: number;
  /** The latest attempt is in a transfer, or lost its connection during one. */
  isRunning?: boolean;
  /** The key that the latest attempt has named. */
  predecessor?: string | undefined;
}

interface ExchangeOptions {
  readonly urls: readonly string[];
  readonly token: string | TokenFunction | undefined;
  readonly fetch?: typeof fetch | undefined;
}

export class HttpExchange {
  /** The highest log index in any response, and the history that it belongs to. */
  index = 0;
  history = '';
  closed = false;
  readonly #fetch: typeof fetch | undefined;
  readonly #zone = zoneParameter(portableTimeZone());
  readonly #clock: ClientClock;
  readonly #nodes: HttpNodes;
  #latestTokens: string | TokenSource | undefined;
  #isSameRequest: (() => boolean) | undefined;

  constructor({ urls, token, fetch }: ExchangeOptions, clock: ClientClock) {
    this.#fetch = fetch;
    this.#clock = clock;
    this.#nodes = new HttpNodes(urls, clock);
    this.#latestTokens = typeof token === 'function' ? new TokenSource(token, clock) : token;
  }

  /** In a Worker, only calls of the same request may wait for the token function together. */
  get #tokens(): string | TokenSource | undefined {
    if (this.#latestTokens instanceof TokenSource && !this.#isSameRequest?.()) {
      this.#latestTokens = this.#latestTokens.fork();
      this.#isSameRequest = markRequest();
    }
    return this.#latestTokens;
  }

  async json<T>(call: SqlRequest, read: (parsed: ResponseBody) => T): Promise<T> {
    const parsed = await this.#send(call);
    const outcome = call.key ? 'applied' : 'not-applied';
    if (typeof parsed.history === 'string' && parsed.history) {
      if (this.history && this.history !== parsed.history) {
        throw new QuorliteError('CLUSTER_MISMATCH', 'the response is from a different cluster', {
          outcome,
          hint: 'create a new client',
        });
      }
      this.history = parsed.history;
      if (typeof parsed.index === 'number') this.index = Math.max(this.index, parsed.index);
    }
    try {
      return read(parsed);
    } catch (cause) {
      if (cause instanceof QuorliteError) throw cause;
      // Any other exception comes from a response with an unexpected shape.
      throw new QuorliteError('CORRUPT', 'the response is not from Quorlite', { outcome, cause });
    }
  }

  #send(request: SqlRequest): Promise<ResponseBody> {
    const { limits, key, queued } = request;
    return new Promise((resolve, reject) => {
      if (this.closed) throw clientClosed('not-applied');
      const protocol: HttpProtocol<ResponseBody> = {
        clock: this.#clock,
        limits,
        token: this.#tokens,
        effect: key ? 'keyed' : 'read',
        graceMs: limits.waitForLongWrites ? limits.timeoutMs / POLLS : 0,
        send: (attempt) => this.#attempt(request, transfer, attempt),
        isRecorded: ({ code }) => RECORDED_ERRORS.includes(code),
        review: (error, isTransient) => {
          if (key && error.code === 'KEY_REFUSED')
            return error.outcome === 'not-applied' && key.fallBack()
              ? [0, 0]
              : refusedInDoubt(error);
          // Below feature level 8, a node refuses the field.
          const isUnknownField = transfer.predecessor && error.code === 'BAD_REQUEST';
          if (isUnknownField) queued!.stopPipelining();
          if (isUnknownField || isOutOfOrder(error)) return [0, 0];
          if (!isTransient) return error;
          if (transfer.url) this.#nodes.leave(transfer.url);
          return RETRY_MS;
        },
        timedOut(outcome, last, isWaiting) {
          if (transfer.isRunning) return slowTransfer(outcome, last);
          return isWaiting ? timedOut(outcome, last) : outOfRetries(last!, outcome);
        },
      };
      const call = new HttpCall(protocol, resolve, reject);
      const transfer: Transfer = { call, tokens: protocol.token, setbacks: 0 };
      if (queued && limits.waitForLongWrites) queued.restartTimeout = () => call.restartTimeout();
      call.start();
    });
  }

  async #attempt(
    { path, body, limits, key, queued, onSize, isPoll }: SqlRequest,
    transfer: Transfer,
    attempt: Attempt,
  ): Promise<ResponseBody> {
    const turn = queued?.turn();
    if (turn) {
      attempt.isSent = false;
      await turn;
      if (attempt.isOver) throw clientClosed('not-applied');
      attempt.isSent = true;
    }
    const predecessor = queued?.previous?.key;
    transfer.predecessor = predecessor;
    const { call } = transfer;
    const clock = this.#clock;
    const nodes = this.#nodes;
    const send = this.#fetch ?? globalThis.fetch;
    const url = nodes.next();
    // A node restarts its own default timeout during a long write.
    const timeoutMs = key && limits.waitForLongWrites ? undefined : nodeTimeoutMs(call.leftMs);
    const sent = body && jsonText({ ...body, timeoutMs, predecessor });
    const bytes = sent?.length ?? 0;
    // With other nodes to try, this one may hand the call back.
    const failover = nodes.urls.length > 1 ? '; failover=1' : '';
    const accept = JSON_TYPE + failover + this.#zone + callParameter(randomFraction(clock.entropy));
    const headers: Record<string, string> = { 'content-type': JSON_TYPE, accept };
    if (attempt.token !== undefined) headers['authorization'] = bearerHeader(attempt.token);
    if (key) headers['idempotency-key'] = key.forAttempt(bytes, limits.timeoutMs);
    queued?.sent(headers['idempotency-key']);
    const outcome = key ? 'unknown' : 'not-applied';
    let uploadsUntil = uploadEnd(clock, bytes);
    const silence = watchRequest({
      call,
      attempt,
      clock,
      send,
      url,
      urls: nodes.urls,
      uploadsUntil,
      probe: (node) => [`${node}/livez`, { accept }],
      repeatsUnreported: true,
      onSilence(reachable) {
        if (hasProgressed) transfer.setbacks++;
        nodes.leaveSilent(url, reachable);
      },
    });
    function restartTimeouts(): void {
      call.restartTimeout();
      queued?.progressed();
    }
    let hasProgressed = false;
    function progressed(): void {
      hasProgressed = true;
      transfer.isRunning = true;
      if (!uploadsUntil) silence.restart(PAUSE_MS);
      if (limits.waitForLongWrites && transfer.setbacks < MAX_SETBACKS) restartTimeouts();
    }
    transfer.url = url;
    transfer.isRunning = uploadsUntil > 0;
    if (!isPoll) silence.restart();
    if (limits.waitForLongWrites && (key || uploadsUntil))
      this.#pollStatus(attempt, limits, (status) => {
        if (status['longWrite']) {
          restartTimeouts();
          silence.restart();
        } else if (status['leader'] && clock.monotonicMs() < uploadsUntil && nodes.next() === url) {
          progressed();
        }
      });
    let response: Response;
    let text: string;
    try {
      const init = { method: body ? 'POST' : 'GET', headers, body: sent, signal: attempt.signal };
      response = await pooledFetch(send, url + path, init, outcome);
      uploadsUntil = 0;
      silence.restart(PAUSE_MS);
      transfer.isRunning = hasProgressed;
      if (response.ok) call.keepOnly(attempt);
      // After a refusal, only the next attempt's upload may restart the timeout again.
      else if (hasProgressed) transfer.setbacks += MAX_SETBACKS - 1;
      text = await (response.ok ? responseText(response, progressed) : response.text());
    } catch (cause) {
      if (cause instanceof QuorliteError || attempt.isOver) throw cause;
      silence.stop();
      transfer.isRunning = hasProgressed;
      if (hasProgressed) transfer.setbacks++;
      throw await connectionError(url, send, outcome, cause);
    }
    transfer.isRunning = false;
    const parsed = await bodyOf(response, text, url, outcome);
    const size = response.headers.get(SIZE_HEADER);
    if (size) onSize?.(Number(size));
    if (attempt.issued && hasForbiddenStatement(parsed))
      (transfer.tokens as TokenSource).recheck(attempt.issued);
    return parsed;
  }

  /** Reads the cluster's status periodically until the attempt is over. */
  #pollStatus(
    attempt: Attempt,
    { timeoutMs }: CallLimits,
    report: (status: ResponseBody) => void,
  ): void {
    const { timers } = this.#clock;
    let polls: AbortController | undefined;
    const poll = (): void => {
      stopTimer = startTimer(timers, timeoutMs / POLLS, poll);
      polls ??= optionalController();
      const limits = { signal: polls?.signal, timeoutMs };
      this.#send({ path: '/v1/cluster', body: null, limits, key: null, isPoll: true }).then(
        report,
        () => {},
      );
    };
    let stopTimer = startTimer(timers, timeoutMs / POLLS, poll);
    attempt.onEnd(() => {
      stopTimer();
      polls?.abort();
    });
  }
}

/** Returns the body of a successful response, and throws the error of any other. */
async function bodyOf(
  response: Response,
  text: string,
  url: string,
  outcome: Outcome,
): Promise<ResponseBody> {
  const parsed = parse(text);
  if (response.headers.has('quorlite-served-by')) {
    // A proxy can end a response early without a network error.
    if (!parsed)
      throw new QuorliteError('NO_QUORUM', `${url}: the response was truncated`, { outcome });
    if (response.ok) return parsed as ResponseBody;
  }
  if (!response.ok && isProblem(parsed)) throw withSqliteDetails(errorFromProblem(parsed!));
  const { code, detail, hint } = await explainResponse(response, url);
  throw new QuorliteError(code, detail, { hint, outcome: 'unknown' });
}

function refusedInDoubt(cause: QuorliteError): QuorliteError {
  const message = 'the cluster refused the key of a write that may already have been applied';
  return new QuorliteError('KEY_REFUSED', message, {
    outcome: 'unknown',
    cause,
    hint: "check the data before you repeat the write, and check this client's clock",
  });
}

function outOfRetries(cause: QuorliteError, outcome: Outcome): QuorliteError {
  const { code, message, hint } = cause;
  if (isTokenTrouble(cause)) return cause;
  return new QuorliteError(code, `timed out: ${message}`, { outcome, hint, cause });
}

function slowTransfer(outcome: Outcome, cause: unknown): QuorliteError {
  return new QuorliteError('TIMEOUT', 'timed out during a transfer, possibly on a slow link', {
    outcome,
    cause,
    hint: 'transfer less per call, or raise or omit timeoutMs',
  });
}

/** Returns null for a body that is not JSON. */
function parse(text: string): { readonly [name: string]: unknown } | null {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/**
 * Browsers hide why a preflight request failed: the node rejected the web page's origin, or the
 * database is missing. The node checks the origin before it reads the request.
 */
async function connectionError(
  url: string,
  send: typeof fetch,
  outcome: Outcome,
  cause: unknown,
): Promise<QuorliteError> {
  const problem = 'origin' in globalThis ? await diagnoseUrl(url, send) : null;
  if (problem?.code !== 'FORBIDDEN' && problem?.code !== 'NOT_FOUND')
    return new QuorliteError('NO_QUORUM', `${url}: ${describe(cause)}`, { outcome, cause });
  return new QuorliteError(problem.code, problem.detail, {
    hint: problem.hint,
    outcome: problem.code === 'FORBIDDEN' ? 'not-applied' : outcome,
  });
}

function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { cause } = error;
  return cause instanceof Error ? `${error.message}: ${cause.message}` : error.message;
}

/** A batch that is not atomic reports errors among its results. */
function hasForbiddenStatement({ results }: ResponseBody): boolean {
  return Array.isArray(results) && results.some((one) => one?.error?.code === 'FORBIDDEN');
}
