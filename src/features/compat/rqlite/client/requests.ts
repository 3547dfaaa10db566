/**
 * rqlite's requests, with discovery and redirects, as a protocol of the HTTP call loop. A read is
 * retried until its timeout. A write is retried only if it was certainly not applied, because
 * rqlite does not deduplicate retries. Nor does it order requests, so a write waits until the earlier ones have finished.
 */

import { toBase64 } from '@exodus/bytes/base64.js';
import { clientClosed } from '../../../../client/abort.ts';
import type { CallLimits } from '../../../../client/driver.ts';
import { LocalError } from '../../../../client/local-error.ts';
import type { Attempt } from '../../../../client/remote/http/attempt.ts';
import { HttpCall, type HttpProtocol, RETRY_MS } from '../../../../client/remote/http/call.ts';
import { plainClock } from '../../../../client/remote/http/clock.ts';
import {
  PAUSE_MS,
  pooledFetch,
  uploadEnd,
  watchRequest,
} from '../../../../client/remote/http/probes.ts';
import type { SilenceWatch } from '../../../../client/remote/http/silence.ts';
import { createWriteQueue, type QueuedWrite } from '../../../../client/remote/http/write-queue.ts';
import type { ClientClock } from '../../../../client/remote/runtime.ts';
import { TokenSource } from '../../../../client/remote/token-source.ts';
import { responseText } from '../../../../client/response-text.ts';
import { type Outcome, QuorliteError } from '../../../../util/error.ts';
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
const PROBE_PATH = '/readyz?noleader';
const MAX_REDIRECTS = 3;
/** After an unusable redirect, the client lets nodes forward its requests for this long. */
const FORWARD_MS = 30_000;
/** `fetch` does not report the progress of an upload, so a default timeout allows for this rate. */
const UPLOAD_BYTES_PER_MS = 32;
/** While writes succeed, the default timeouts of the waiting ones restart at this interval. */
const PROGRESS_MS = 250;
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

/** The state of a call across its attempts. */
interface RunningRequest extends RqliteRequest {
  readonly call: HttpCall<RqliteResponse>;
  readonly queued: QueuedWrite | undefined;
  /** Returns what to call at each part of a successful response. */
  receive(): () => void;
}

export class Exchange {
  readonly #nodes: Nodes;
  readonly #request: typeof fetch;
  readonly #clock: ClientClock;
  readonly #follows: boolean;
  readonly #login: string | TokenSource | undefined;
  /** The discovery request of each node that has not failed since. */
  readonly #greetings = new Map<string, Promise<void>>();
  /** The nodes that reported a release with linearizable reads in their last discovery request. */
  readonly #linearizable = new Set<string>();
  /** Each ends a running call or discovery request. */
  readonly #running = new Set<() => void>();
  readonly #enqueue = createWriteQueue();
  #progressedAt = -Infinity;
  #forwardsUntil = 0;
  #isClosed = false;

  constructor(
    urls: readonly string[],
    { token: login, followLeader = true, fetch: request = fetch }: RqliteOptions,
    clock: ClientClock = plainClock(),
  ) {
    this.#nodes = new Nodes(urls, () => clock.monotonicMs());
    this.#follows = followLeader;
    this.#request = request;
    this.#clock = clock;
    this.#login = typeof login === 'function' ? new TokenSource(login, clock, userOf) : login;
  }

  /** Throws the error of the last attempt. */
  async send(given: RqliteRequest, limits: CallLimits): Promise<RqliteResponse> {
    if (this.#isClosed) throw clientClosed('not-applied');
    const { timeoutMs, waitForLongWrites: isDefault } = limits;
    const uploadMs = isDefault ? (given.body?.length ?? 0) / UPLOAD_BYTES_PER_MS : 0;
    let transfers = 0;
    let close!: () => void;
    const queued = given.writes ? this.#enqueue() : undefined;
    const response = new Promise<RqliteResponse>((resolve, reject) => {
      const protocol: HttpProtocol<RqliteResponse> = {
        clock: this.#clock,
        limits: { ...limits, timeoutMs: timeoutMs + uploadMs },
        token: this.#login,
        effect: given.writes ? 'write' : 'read',
        send: (attempt) => this.#attempt(request, attempt),
        review: (error) => (error.retryable ? RETRY_MS : error),
        timedOut: (outcome, last) =>
          last && outcome === 'not-applied'
            ? last
            : unsettled('TIMEOUT', `rqlite did not respond within ${timeoutMs} ms`, outcome),
      };
      const call = new HttpCall(protocol, resolve, reject);
      const receive = (): (() => void) =>
        isDefault && transfers++ < MAX_TRANSFERS ? () => call.restartTimeout() : () => {};
      const request = { ...given, call, queued, receive };
      // A backlog is no reason to fail, as long as it moves.
      if (queued && isDefault) queued.restartTimeout = () => call.restartTimeout();
      close = () => call.fail(clientClosed(call.outcome));
      this.#running.add(close);
      call.start();
    });
    try {
      const result = await response;
      // Not after each write, which would take quadratic time.
      if (queued?.next && this.#clock.monotonicMs() - this.#progressedAt >= PROGRESS_MS) {
        this.#progressedAt = this.#clock.monotonicMs();
        queued.progressed();
      }
      return result;
    } finally {
      this.#running.delete(close);
      queued?.finish();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const end of this.#running) end();
  }

  async #attempt(request: RunningRequest, attempt: Attempt): Promise<RqliteResponse> {
    const { body, writes } = request;
    const inDoubt = writes ? 'unknown' : 'not-applied';
    for (let redirects = 0; ; redirects++) {
      attempt.isSent = false;
      await request.queued?.turn(true);
      const url = await this.#greeted(attempt);
      attempt.isSent = true;
      const path = this.#linearizable.has(url)
        ? request.path
        : request.path.replace('level=linearizable', 'level=strong');
      const wantsRedirect =
        this.#follows && body !== null && this.#clock.monotonicMs() >= this.#forwardsUntil;
      const silence = writes ? undefined : this.#watch(request, attempt, url);
      const read = (response: Response): Promise<string> => {
        silence?.restart(PAUSE_MS);
        if (!response.ok) return response.text();
        const progressed = request.receive();
        request.call.keepOnly(attempt);
        return responseText(response, () => {
          silence?.restart(PAUSE_MS);
          progressed();
        });
      };
      const { response, text } = await this.#fetch(
        url,
        wantsRedirect ? `${path}&redirect` : path,
        body,
        attempt,
        inDoubt,
        read,
      );
      silence?.stop();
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
        this.#forwardsUntil = this.#clock.monotonicMs() + FORWARD_MS;
      }
    }
  }

  /** rqlite does not report pending requests, so a read is repeated once even if its node responds. */
  #watch({ call, body }: RunningRequest, attempt: Attempt, url: string): SilenceWatch<string> {
    const silence = watchRequest({
      call,
      attempt,
      clock: this.#clock,
      send: this.#request,
      url,
      urls: this.#nodes.all,
      uploadsUntil: uploadEnd(this.#clock, body?.length ?? 0),
      probe: (node) => [node + PROBE_PATH, headersFor(attempt.token)],
      repeatsUnreported: true,
      onSilence: (reachable) => {
        for (const node of this.#nodes.all) if (!reachable.includes(node)) this.#failed(node);
      },
    });
    silence.restart();
    return silence;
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
  async #greeted(attempt: Attempt): Promise<string> {
    for (;;) {
      const url = this.#nodes.next();
      if (!this.#greetings.has(url)) this.#greetings.set(url, this.#greet(url, attempt.token));
      await this.#greetings.get(url);
      if (attempt.isOver) throw clientClosed('not-applied');
      if (this.#nodes.next() === url) return url;
    }
  }

  /** Concurrent calls share it, so it is no attempt of theirs. Any status is accepted, because the user may lack the permission. */
  async #greet(url: string, login: string | undefined): Promise<void> {
    const { timers } = this.#clock;
    const request = new AbortController();
    const stop = (): void => request.abort();
    const timer = timers.after(GREETING_MS, stop);
    this.#running.add(stop);
    try {
      const sender = { token: login, signal: request.signal, isOver: false };
      const { response, text } = await this.#fetch(url, GREETING_PATH, null, sender, 'not-applied');
      if (hasLinearizableReads(response)) this.#linearizable.add(url);
      if (this.#follows && response.ok) this.#nodes.learn(url, text);
    } finally {
      timers.cancel(timer);
      this.#running.delete(stop);
    }
  }

  async #fetch(
    url: string,
    path: string,
    body: string | null,
    sender: Pick<Attempt, 'token' | 'signal' | 'isOver'>,
    inDoubt: Outcome,
    read: (response: Response) => Promise<string> = (response) => response.text(),
  ): Promise<{ readonly response: Response; readonly text: string }> {
    try {
      const method = body === null ? 'GET' : 'POST';
      const init = {
        method,
        body,
        signal: sender.signal,
        headers: headersFor(sender.token),
        redirect: 'manual',
      } as const;
      const response = await pooledFetch(this.#request, url + path, init, inDoubt);
      const text = await read(response);
      // On a response delimited by closing the connection, `fetch` cannot detect truncation.
      if (text.startsWith('{') && !text.trimEnd().endsWith('}'))
        throw new Error('the response was truncated');
      return { response, text };
    } catch (error) {
      if (error instanceof QuorliteError && error.code === 'CONFIG_INVALID') throw error;
      // The node of a read that was abandoned for its repetition has been judged by the probes.
      if (!sender.isOver || inDoubt === 'unknown') this.#failed(url);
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
    this.#linearizable.delete(url);
  }
}

/** rqlite takes an unknown level for `weak`. It added `linearizable` in 8.32, and corrected it in that release's patches. */
function hasLinearizableReads({ headers }: Response): boolean {
  const [, major, minor] = /^v?(\d+)(?:\.(\d+))?/.exec(headers.get('x-rqlite-version') ?? '') ?? [];
  return Number(major) > 8 || (Number(major) === 8 && Number(minor) >= 33);
}

function userOf(login: string): string {
  return login.slice(0, Math.max(0, login.indexOf(':')));
}

function headersFor(login: string | undefined): Record<string, string> {
  const headers = { 'content-type': 'application/json' };
  if (login === undefined) return headers;
  const pair = new TextEncoder().encode(login.includes(':') ? login : `:${login}`);
  return { ...headers, authorization: `Basic ${toBase64(pair)}` };
}

function isRedirect({ type, status }: Response): boolean {
  return type === 'opaqueredirect' || [301, 302, 307, 308].includes(status);
}

function reasonOf(error: unknown): string {
  const { code, message } = ((error as Error).cause ?? error) as {
    code?: unknown;
    message?: string;
  };
  return typeof code === 'string' ? code : String(message);
}
