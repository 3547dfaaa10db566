/**
 * When a client over plain HTTP tries again, and at which node; a write goes under the same key, so that it happens
 * once. An outcome is never guessed (C2, C3).
 */
import { type Outcome, QuorliteError } from '../../wire/error.ts';
import { aborted, clientClosed } from '../abort.ts';
import type { CallLimits } from '../driver.ts';
import {
  hasTimeToRetry,
  judge,
  nodeTimeoutMs,
  notServed,
  type RetryState,
  timedOut,
  withOutcome,
  withSqliteDetails,
} from './failed-attempt.ts';
import type { HttpOptions } from './http-driver.ts';
import { errorFromProblem, jsonText } from './http-json.ts';
import { backoff, DEFAULT_REMOTE_LIMITS } from './limits.ts';
import { explainAnswer, whoAnswers } from './who-answers.ts';

/** A request of the API. */
export interface HttpCall {
  readonly path: string;
  /** What the body of a `POST` holds beside `timeoutMs`; null for a `GET`. */
  readonly body: { readonly [name: string]: unknown } | null;
  readonly limits: CallLimits;
  /** Key of a write; null for a read. */
  readonly key: string | null;
}

/** What is answered, with what all answers hold. */
export interface Answer {
  readonly [name: string]: unknown;
  readonly index: number;
  readonly history: string;
}

/** Codes that only the log gives: what they say of a write is known for good. */
const DECIDED =
  /^(SQL_|NO_ROWS|TOO_MANY|EXPECTATION|CONFLICT|MIGRATION|TRANSACTION|RESULT_|IDEMPOTENCY)/;

/** Sends requests. */
export class HttpExchange {
  /** The newest index that was answered, and its history. */
  index = 0;
  history = '';
  closed = false;
  readonly #options: HttpOptions;
  /** Which node is asked first. */
  #first = 0;

  constructor(options: HttpOptions) {
    this.#options = options;
  }

  /** What `read` makes of the parsed answer. Throws what the cluster says, or that it cannot be reached. */
  async json<T>(call: HttpCall, read: (answer: Answer) => T): Promise<T> {
    const answer = await this.#send(call);
    const outcome = call.key ? 'applied' : 'not-applied';
    if (typeof answer.history === 'string' && answer.history) {
      if (this.history && this.history !== answer.history) {
        throw new QuorliteError('CLUSTER_MISMATCH', 'the response is from a different cluster', {
          outcome,
          hint: 'create a new client',
        });
      }
      this.history = answer.history;
      if (typeof answer.index === 'number') this.index = Math.max(this.index, answer.index);
    }
    try {
      return read(answer);
    } catch (failure) {
      throw ofAnswer(failure, outcome);
    }
  }

  /** Sends until an answer was read, or the time is over. */
  async #send(call: HttpCall): Promise<Answer> {
    const { signal, timeoutMs } = call.limits;
    if (this.closed) throw clientClosed('not-applied');
    if (signal?.aborted) throw aborted(signal, 'not-applied');
    const deadline = performance.now() + timeoutMs;
    const retry: RetryState = { isWrite: call.key !== null, repeatable: true, patient: true };
    for (let attempt = 1; ; attempt++) {
      const asked = this.#first;
      let error: QuorliteError;
      try {
        return await this.#once(call, asked, deadline);
      } catch (failure) {
        error = ofAnswer(failure, 'unknown');
      }
      if (signal?.aborted) throw aborted(signal, call.key ? 'unknown' : 'not-applied');
      const { again, outcome } = judge(retry, { error, decided: DECIDED.test(error.code) });
      if (!again) throw withOutcome(error, outcome);
      // Another call may have gone on to the next node already.
      if (this.#first === asked) this.#first = (asked + 1) % this.#options.urls.length;
      const pause = backoff(DEFAULT_REMOTE_LIMITS.retryMs, attempt, Math.random());
      if (!hasTimeToRetry(deadline - performance.now(), pause)) throw notServed(error, outcome);
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }

  async #once(
    { path, body, limits, key }: HttpCall,
    asked: number,
    deadline: number,
  ): Promise<Answer> {
    const { token, fetch: send = globalThis.fetch } = this.#options;
    const left = Math.max(1, deadline - performance.now());
    const timeoutMs = nodeTimeoutMs(left);
    const headers: Record<string, string> = { 'content-type': 'application/json' };
    if (token !== undefined) headers['authorization'] = `Bearer ${token}`;
    if (key) headers['idempotency-key'] = key;
    const timer = AbortSignal.timeout(Math.ceil(left));
    const signal = limits.signal ? AbortSignal.any([limits.signal, timer]) : timer;
    const url = this.#options.urls[asked]!;
    let response: Response;
    let text: string;
    try {
      const sent = body && jsonText({ ...body, timeoutMs });
      const method = body ? 'POST' : 'GET';
      response = await send(url + path, { method, headers, signal, body: sent });
      text = await response.text();
    } catch (cause) {
      if (cause instanceof QuorliteError) throw cause;
      const outcome = key ? 'unknown' : 'not-applied';
      if (timer.aborted) throw timedOut(outcome, cause);
      throw (
        (await refusedPage(url, send)) ??
        new QuorliteError('NO_QUORUM', `${url}: ${describe(cause)}`, { outcome, cause })
      );
    }
    const answer = parse(text);
    if (response.ok && answer && response.headers.has('quorlite-served-by'))
      return answer as Answer;
    if (!response.ok && String(answer?.['type']).startsWith('urn:quorlite:')) {
      throw withSqliteDetails(errorFromProblem(answer!));
    }
    const { code, detail, hint } = await explainAnswer(response, url);
    throw new QuorliteError(code, detail, { hint, outcome: 'unknown' });
  }
}

/** What is not an error of ours was thrown over an answer of another shape. */
function ofAnswer(cause: unknown, outcome: Outcome): QuorliteError {
  if (cause instanceof QuorliteError) return cause;
  return new QuorliteError('CORRUPT', 'the response is not from Quorlite', { outcome, cause });
}

/** What the API answers is an object; anything else comes from somebody else. */
function parse(text: string): { readonly [name: string]: unknown } | null {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/** Browsers do not say that a node refuses the page's origin, before which it reads nothing. */
async function refusedPage(url: string, send: typeof fetch): Promise<QuorliteError | null> {
  if (!('origin' in globalThis)) return null;
  const problem = await whoAnswers(url, send);
  if (problem?.code !== 'FORBIDDEN') return null;
  return new QuorliteError(problem.code, problem.detail, {
    hint: problem.hint,
    outcome: 'not-applied',
  });
}

function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { cause } = error;
  return cause instanceof Error ? `${error.message}: ${cause.message}` : error.message;
}
