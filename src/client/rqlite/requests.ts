/**
 * Sends requests to an rqlite cluster, with discovery, redirects, backoff and timeouts. A read is
 * retried until its timeout. A write is retried only if it was certainly not applied, because
 * rqlite does not deduplicate retries.
 */
import { encodeBase64 } from '../../util/base64.ts';
import { type Outcome, QuorliteError } from '../../util/error.ts';
import { backoff, retry } from '../../util/retry.ts';
import { aborted, clientClosed, onAbort } from '../abort.ts';
import type { CallLimits } from '../driver.ts';
import { callFetch, LocalError } from '../local-error.ts';
import { TokenSource } from '../remote/token-source.ts';
import { webClock } from '../remote/web-clock.ts';
import { responseText } from '../response-text.ts';
import { requestError, unexpectedResponse, unsettled } from './errors.ts';
import { parseResponse, type RqliteResponse } from './json.ts';
import { Nodes } from './nodes.ts';
import type { RqliteOptions } from './options.ts';

/** For a request without a body, only the response status matters. */
export interface RqliteRequest {
  readonly path: string;
  readonly body: string | null;
  readonly writes: boolean;
}

/** A node that takes longer to list the members counts as down. */
const GREETING_MS = 3000;
const GREETING_PATH = '/nodes?ver=2&timeout=500ms';
const PAUSE_MS = [10, 500] as const;
const MAX_REDIRECTS = 3;
/** After an unusable redirect, the client lets nodes forward its requests for this long. */
const FORWARD_MS = 30_000;
/** `fetch` does not report the progress of an upload, so a default timeout allows for this rate. */
const UPLOAD_BYTES_PER_MS = 32;
/** Responses that may restart a call's timeout. A transfer that keeps starting over would never finish. */
const MAX_TRANSFERS = 3;
/** The errors of Node.js, Deno and Bun for a connection that was never established. */
const NOT_CONNECTED = [
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
  'CONNECTIONREFUSED',
  'CONNECTION REFUSED',
];

interface RunningRequest extends RqliteRequest {
  read(response: Response): Promise<string>;
}

export class Exchange {
  readonly #nodes: Nodes;
  readonly #request: typeof fetch;
  readonly #follows: boolean;
  readonly #login: string | TokenSource | undefined;
  /** The discovery request of each node that has not failed since. */
  readonly #greetings = new Map<string, Promise<void>>();
  readonly #running = new Set<AbortController>();
  #forwardsUntil = 0;
  #isClosed = false;

  constructor(
    urls: readonly string[],
    { token: login, followLeader = true, fetch: request = fetch }: RqliteOptions,
  ) {
    this.#nodes = new Nodes(urls);
    this.#follows = followLeader;
    this.#request = request;
    this.#login = typeof login === 'function' ? new TokenSource(login, webClock(), userOf) : login;
  }

  /** Throws the error of the last attempt. */
  send(given: RqliteRequest, limits: CallLimits): Promise<RqliteResponse> {
    const { signal, timeoutMs, waitForLongWrites: isDefault } = limits;
    const uploadMs = isDefault ? (given.body?.length ?? 0) / UPLOAD_BYTES_PER_MS : 0;
    const totalMs = Math.min(timeoutMs + uploadMs, 2 ** 31 - 1);
    return this.#within(totalMs, signal, async (stop, restart) => {
      let transfers = 0;
      const request: RunningRequest = {
        ...given,
        read: (response) =>
          isDefault && response.ok && transfers++ < MAX_TRANSFERS
            ? responseText(response, restart)
            : response.text(),
      };
      let failure: QuorliteError | undefined;
      const throwIfStopped = (): void => {
        if (!stop.aborted) return;
        const outcome = failure?.outcome ?? 'not-applied';
        if (signal?.aborted) throw aborted(signal, outcome);
        if (this.#isClosed) throw clientClosed(outcome);
        const noLogin = this.#login instanceof TokenSource && this.#login.problem;
        if (noLogin && outcome === 'not-applied') throw noLogin;
        if (failure?.outcome === 'not-applied') throw failure;
        throw unsettled('TIMEOUT', `rqlite did not respond within ${timeoutMs} ms`, outcome);
      };
      throwIfStopped();
      return retry(
        () => this.#authenticated(request, stop, timeoutMs),
        async ({ error, attempts }) => {
          if (!(error instanceof QuorliteError) || !(error.retryable || stop.aborted)) throw error;
          if (!stop.aborted || error.outcome === 'unknown') failure = error;
          const pauseMs = backoff(PAUSE_MS, attempts) * (0.5 + Math.random());
          await this.#within(pauseMs, stop, (pause) => untilAborted(pause));
          throwIfStopped();
        },
      );
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const one of this.#running) one.abort();
  }

  async #authenticated(
    request: RunningRequest,
    stop: AbortSignal,
    timeoutMs: number,
  ): Promise<RqliteResponse> {
    const source = this.#login;
    if (!(source instanceof TokenSource)) return this.#attempt(request, source, stop);
    const issued = await source.within(timeoutMs, stop, 'not-applied');
    return this.#attempt(request, issued.token, stop).catch((error) => {
      throw error instanceof QuorliteError ? source.checkRefusal(issued, error) : error;
    });
  }

  async #attempt(
    { path, body, writes, read }: RunningRequest,
    login: string | undefined,
    stop: AbortSignal,
  ): Promise<RqliteResponse> {
    const inDoubt = writes ? 'unknown' : 'not-applied';
    for (let redirects = 0; ; redirects++) {
      const url = await this.#greeted(login, stop);
      const wantsRedirect =
        this.#follows && body !== null && performance.now() >= this.#forwardsUntil;
      const { response, text } = await this.#fetch(
        url,
        wantsRedirect ? `${path}&redirect` : path,
        body,
        login,
        stop,
        inDoubt,
        read,
      );
      if (!isRedirect(response))
        return this.#parseResponse(
          url,
          response.status,
          body === null && response.ok ? null : text,
          inDoubt,
        );
      if (!wantsRedirect)
        throw new QuorliteError(
          'NOT_LEADER',
          `${url} sent an unexpected redirect, which was not followed`,
          {
            retryable: false,
          },
        );
      // Browsers hide the redirect's location, and a leader may advertise a private address.
      if (
        redirects >= MAX_REDIRECTS ||
        !this.#nodes.follow(url, response.headers.get('location'))
      ) {
        this.#forwardsUntil = performance.now() + FORWARD_MS;
      }
    }
  }

  #parseResponse(
    url: string,
    status: number,
    text: string | null,
    inDoubt: Outcome,
  ): RqliteResponse {
    if (text === null) return { results: [] };
    const parsed = status === 200 ? parseResponse(text) : { results: [], error: text };
    if (parsed === null) throw unexpectedResponse(inDoubt);
    if (parsed.error === undefined) return parsed;
    const error = requestError(url, status, parsed.error, inDoubt);
    if (error.status === 503) this.#failed(url);
    throw error;
  }

  /**
   * Returns the next node once it has responded to something. A write to an unresponsive address
   * would have an unknown outcome.
   */
  async #greeted(login: string | undefined, stop: AbortSignal): Promise<string> {
    for (;;) {
      const url = this.#nodes.next();
      if (!this.#greetings.has(url)) this.#greetings.set(url, this.#greet(url, login));
      await untilAborted(stop, this.#greetings.get(url));
      if (stop.aborted) throw aborted(stop, 'not-applied');
      if (this.#nodes.next() === url) return url;
    }
  }

  /** Any status is accepted, because the user may lack the permission. */
  #greet(url: string, login: string | undefined): Promise<void> {
    return this.#within(GREETING_MS, undefined, async (stop) => {
      const { response, text } = await this.#fetch(
        url,
        GREETING_PATH,
        null,
        login,
        stop,
        'not-applied',
      );
      if (this.#follows && response.ok) this.#nodes.learn(url, text);
    });
  }

  async #fetch(
    url: string,
    path: string,
    body: string | null,
    login: string | undefined,
    signal: AbortSignal,
    inDoubt: Outcome,
    read: RunningRequest['read'] = (response) => response.text(),
  ): Promise<{ readonly response: Response; readonly text: string }> {
    try {
      const method = body === null ? 'GET' : 'POST';
      const init = {
        method,
        body,
        signal,
        headers: headersFor(login),
        redirect: 'manual',
      } as const;
      const response = await callFetch(this.#request, url + path, init, inDoubt);
      const text = await read(response);
      // On a response delimited by closing the connection, `fetch` cannot detect truncation.
      if (text.startsWith('{') && !text.trimEnd().endsWith('}'))
        throw new Error('the response was truncated');
      return { response, text };
    } catch (error) {
      if (error instanceof QuorliteError && error.code === 'CONFIG_INVALID') throw error;
      this.#failed(url);
      if (error instanceof LocalError) throw error;
      const reason = reasonOf(error);
      const isUnsent = NOT_CONNECTED.some((part) => reason.toUpperCase().includes(part));
      const outcome = isUnsent ? 'not-applied' : inDoubt;
      throw unsettled('NOT_READY', `no response from ${url}: ${reason}`, outcome);
    }
  }

  #failed(url: string): void {
    this.#nodes.failed(url);
    this.#greetings.delete(url);
  }

  /** Runs `work` with a signal that aborts after `ms`, with `outer`, or when the client closes. */
  async #within<T>(
    ms: number,
    outer: AbortSignal | undefined,
    work: (stop: AbortSignal, restart: () => void) => Promise<T>,
  ): Promise<T> {
    const controller = new AbortController();
    const stop = (): void => controller.abort();
    let timer = setTimeout(stop, ms);
    const forget = outer && onAbort(outer, stop);
    if (this.#isClosed || outer?.aborted) stop();
    this.#running.add(controller);
    try {
      return await work(controller.signal, () => {
        clearTimeout(timer);
        timer = setTimeout(stop, ms);
      });
    } finally {
      clearTimeout(timer);
      forget?.();
      this.#running.delete(controller);
    }
  }
}

function userOf(login: string): string {
  return login.slice(0, Math.max(0, login.indexOf(':')));
}

function headersFor(login: string | undefined): Record<string, string> {
  const headers = { 'content-type': 'application/json' };
  if (login === undefined) return headers;
  const pair = new TextEncoder().encode(login.includes(':') ? login : `:${login}`);
  return { ...headers, authorization: `Basic ${encodeBase64(pair)}` };
}

function isRedirect({ type, status }: Response): boolean {
  return type === 'opaqueredirect' || [301, 302, 307, 308].includes(status);
}

/** Resolves when `work` does, or when the signal aborts. */
function untilAborted(signal: AbortSignal, work?: Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) resolve();
    const forget = onAbort(signal, () => resolve());
    work?.then(resolve, reject).finally(forget);
  });
}

function reasonOf(error: unknown): string {
  const { code, message } = ((error as Error).cause ?? error) as {
    code?: unknown;
    message?: string;
  };
  return typeof code === 'string' ? code : String(message);
}
