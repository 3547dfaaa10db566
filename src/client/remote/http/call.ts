/**
 * The call loop of every client that sends a call as one HTTP request: `connectSql`, short-lived clients, the rqlite client
 * and devices. It owns the deadline, the token, the backoff and the outcome. An `HttpProtocol` supplies the requests.
 *
 * - A write without a key is sent again only if no attempt can have been applied.
 * - A silent attempt stays open while the call is repeated, so a slow node loses no work. The first result wins.
 * - While a write may have been applied, only the recorded result of its key changes the outcome `unknown` (C2).
 */
import { type Outcome, QuorliteError } from '../../../util/error.ts';
import { type BackoffRange, backoff } from '../../../util/retry.ts';
import { aborted, onAbort } from '../../abort.ts';
import type { CallLimits } from '../../driver.ts';
import { asClientError } from '../../local-error.ts';
import { hasTimeToRetry, isTokenTrouble, TRANSIENT_ERRORS, withOutcome } from '../retry-policy.ts';
import { type ClientClock, randomFraction } from '../runtime.ts';
import { holderChanged, type IssuedToken, lacksRight, TokenSource } from '../token-source.ts';
import { Attempt } from './attempt.ts';
import { startTimer } from './clock.ts';
import { type Effect, outcomeAfter } from './outcome.ts';
import { UnreadRequest } from './unread.ts';

/** The usual backoff between attempts. */
export const RETRY_MS: BackoffRange = [10, 500];
/** A call keeps at most this many attempts open. */
const MAX_OPEN = 3;

export interface HttpProtocol<T> {
  readonly clock: ClientClock;
  readonly limits: CallLimits;
  readonly token: string | TokenSource | undefined;
  readonly effect: Effect;
  /** Time after the deadline in which a node's more precise error may still arrive. */
  readonly graceMs?: number;
  /** Sends one request. Rejects with an error whose outcome covers only this attempt. */
  send(attempt: Attempt): Promise<T>;
  /** Whether a log entry produced the error, so that every attempt gets it. */
  isRecorded?(error: QuorliteError): boolean;
  /** Returns the backoff before a retry, or the call's error. `error` has the outcome of the whole call. */
  review(error: QuorliteError, isTransient: boolean): BackoffRange | QuorliteError;
  /** The error at the deadline. Unless `isWaiting` for a response, the time does not suffice for a retry after `last`. */
  timedOut(outcome: Outcome, last: QuorliteError | undefined, isWaiting: boolean): QuorliteError;
}

export class HttpCall<T> {
  /** An attempt that has ended may have been applied. */
  inDoubt = false;
  /** The attempts that wait for a response, oldest first. */
  readonly open: Set<Attempt> = new Set();
  readonly #protocol: HttpProtocol<T>;
  readonly #resolve: (result: T) => void;
  readonly #reject: (error: QuorliteError) => void;
  #deadline = 0;
  #failures = 0;
  #isOver = false;
  #latest: Attempt | undefined;
  #lastError: QuorliteError | undefined;
  /** The final error of one attempt, while another may still succeed. */
  #indexCheckError: QuorliteError | undefined;
  #stopTimer: (() => void) | undefined;
  #stopListening: (() => void) | undefined;
  /** Cancels the wait for a token or the backoff. */
  #stopWaiting: (() => void) | undefined;

  constructor(
    protocol: HttpProtocol<T>,
    resolve: (result: T) => void,
    reject: (error: QuorliteError) => void,
  ) {
    this.#protocol = protocol;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  get leftMs(): number {
    return this.#deadline - this.#protocol.clock.monotonicMs();
  }

  /** The outcome if the call ended now. */
  get outcome(): Outcome {
    const mayHaveRun = this.inDoubt || [...this.open].some(({ isSent }) => isSent);
    return this.#protocol.effect !== 'read' && mayHaveRun ? 'unknown' : 'not-applied';
  }

  start(): void {
    const { signal } = this.#protocol.limits;
    const abort = (): void => this.fail(aborted(signal!, this.outcome));
    try {
      if (signal?.aborted) abort();
      else this.#stopListening = signal && onAbort(signal, abort);
      this.restartTimeout();
    } catch (error) {
      // A Worker cannot set a timer at global scope.
      this.fail(asClientError(error));
    }
    this.#attempt();
  }

  restartTimeout(ms: number = this.#protocol.limits.timeoutMs): void {
    const { clock, token, graceMs = 0 } = this.#protocol;
    if (this.#isOver) return;
    this.#stopTimer?.();
    this.#deadline = clock.monotonicMs() + ms;
    this.#stopTimer = startTimer(clock.timers, Math.min(ms + graceMs, 2 ** 31 - 1), () => {
      const noToken = this.open.size === 0 && token instanceof TokenSource && token.problem;
      const error = this.#indexCheckError ?? noToken;
      this.fail(
        error
          ? withOutcome(error, this.outcome)
          : this.#protocol.timedOut(this.outcome, this.#lastError, true),
      );
    });
  }

  /** Sends the call again beside a silent attempt, unless it is a write without a key. */
  repeat(): void {
    if (this.#protocol.effect === 'write') return;
    if (this.open.size >= MAX_OPEN) this.#abandon(this.#latest!);
    this.#attempt();
  }

  /** Abandons the other attempts once one has its result, so that their responses do not share the link. */
  keepOnly(attempt?: Attempt): void {
    if (attempt?.isOver) return;
    for (const other of this.open) if (other !== attempt) this.#abandon(other);
  }

  /** Ends the call without waiting for a response. */
  fail(error: QuorliteError): void {
    if (this.close()) this.#reject(error);
  }

  /** Ends the call without reporting a result. Returns false if it had already ended. */
  close(): boolean {
    if (this.#isOver) return false;
    this.#isOver = true;
    this.#stopTimer?.();
    this.#stopListening?.();
    this.#stopWaiting?.();
    for (const attempt of this.open) this.#end(attempt);
    return true;
  }

  #attempt(): void {
    // A call that has reported its outcome must not be sent, even if its backoff could not be cancelled.
    if (this.#isOver) return;
    const { token } = this.#protocol;
    this.#stopWaiting?.();
    if (!(token instanceof TokenSource)) {
      void this.#send(token);
      return;
    }
    this.#stopWaiting = token.get((issued) => {
      if (this.#isOver) return;
      if (issued instanceof QuorliteError) this.#failed(issued);
      else if (this.outcome === 'unknown' && issued.holder !== this.#latest!.issued!.holder)
        this.#giveUp(holderChanged('unknown'));
      else void this.#send(issued);
    });
  }

  async #send(token: string | IssuedToken | undefined): Promise<void> {
    const attempt = new Attempt(token);
    this.#latest = attempt;
    this.open.add(attempt);
    let result: T;
    try {
      result = await this.#protocol.send(attempt);
    } catch (thrown) {
      const error = asClientError(thrown, this.outcome);
      if (this.#end(attempt)) this.#failed(error, attempt);
      return;
    }
    if (this.#end(attempt, true) && this.close()) this.#resolve(result);
  }

  #abandon(attempt: Attempt): void {
    this.inDoubt = true;
    this.#end(attempt);
  }

  /** Returns false if the attempt had already ended. */
  #end(attempt: Attempt, hasSucceeded = false): boolean {
    if (!this.open.delete(attempt)) return false;
    attempt.end(hasSucceeded);
    return true;
  }

  /** Without `attempt`, the token function has failed. */
  #failed(given: QuorliteError, attempt?: Attempt): void {
    const { effect, token } = this.#protocol;
    const tokens = token as TokenSource;
    const issued = attempt?.issued;
    const isRecorded = this.#protocol.isRecorded?.(given) === true;
    const own = issued ? tokens.checkRefusal(issued, given) : given;
    // A 408 does not end the doubt about a silent attempt, which a browser or a gateway may have sent twice.
    if (given instanceof UnreadRequest && attempt !== this.#latest) this.inDoubt = true;
    const wasInDoubt = this.outcome === 'unknown';
    if (own.outcome === 'unknown') this.inDoubt = true;
    const error = withOutcome(own, outcomeAfter(own, wasInDoubt && !isRecorded));
    // Another attempt may still return the rows that the cluster has not kept.
    if (isRecorded && error.code !== 'RESULT_NOT_KEPT') this.keepOnly();
    // The call has already been repeated.
    if (attempt && attempt !== this.#latest && this.open.size > 0) return;
    const isPassing =
      TRANSIENT_ERRORS.has(error.code) || (wasInDoubt && error.code === 'OVERLOADED');
    const isTransient = isTokenTrouble(error) || (isPassing && !isRecorded);
    this.#lastError = error;
    if (!issued || !lacksRight(error)) {
      this.#review(error, isTransient);
      return;
    }
    // The refusal waits for the token function, and a read is repeated with a better token.
    tokens.afterRecheck(issued, this.leftMs, (hasOtherGrant) => {
      if (hasOtherGrant && effect === 'read') this.#attempt();
      else this.#review(error, false);
    });
  }

  #review(error: QuorliteError, isTransient: boolean): void {
    if (this.#isOver) return;
    const { clock, effect } = this.#protocol;
    const next = this.#protocol.review(error, isTransient);
    if (next instanceof QuorliteError) this.#giveUp(next);
    else if (effect === 'write' && error.outcome !== 'not-applied') this.#giveUp(error);
    else this.#retryAfter(backoff(next, ++this.#failures, randomFraction(clock.entropy)));
  }

  #retryAfter(pauseMs: number): void {
    const { timers } = this.#protocol.clock;
    this.#stopWaiting?.();
    if (!hasTimeToRetry(this.leftMs, pauseMs)) {
      this.#giveUp(this.#protocol.timedOut(this.outcome, this.#lastError, false));
    } else if (pauseMs === 0) {
      this.#attempt();
    } else {
      this.#stopWaiting = startTimer(timers, pauseMs, () => this.#attempt());
    }
  }

  /** A repetition may be refused only because the first attempt is running, so that one gets its time. */
  #giveUp(error: QuorliteError): void {
    if (this.open.size > 0) this.#indexCheckError = error;
    else this.fail(error);
  }
}
