/**
 * Ends one attempt of `connectSql` at its deadline, or when the caller aborts. Edge runtimes lack `AbortSignal.any`, or all of
 * `AbortController`. Without that, a request cannot be cancelled, so it is abandoned.
 */
import { onAbort } from '../abort.ts';
import type { CallLimits } from '../driver.ts';

/** Status requests per default timeout, while a write or an upload has no response. */
const POLLS = 8;

export class AttemptTimer {
  isExpired = false;
  readonly #request: AbortController | undefined = optionalController();
  #polls: AbortController | undefined;
  #interrupt: (reason: unknown) => void = () => {};
  readonly #interrupted: Promise<never>;
  readonly #timer: ReturnType<typeof setInterval>;
  readonly #unlink: (() => void) | undefined;

  /** If the call waits for long writes, `poll` runs periodically, and the deadline may be postponed. */
  constructor(
    { signal, timeoutMs, waitForLongWrites }: CallLimits,
    time: { readonly deadline: number },
    poll: (finished: AbortSignal | undefined) => Promise<void>,
  ) {
    this.#interrupted = new Promise((_, reject) => {
      this.#interrupt = reject;
    });
    this.#interrupted.catch(() => {});
    if (signal?.aborted) this.stop(signal.reason);
    else this.#unlink = signal && onAbort(signal, () => this.stop(signal.reason));
    const leftMs = Math.max(1, Math.ceil(time.deadline - performance.now()));
    const everyMs = waitForLongWrites ? timeoutMs / POLLS : leftMs;
    this.#timer = setInterval(() => {
      // The extra time lets the node's more precise error arrive first.
      if (waitForLongWrites && performance.now() <= time.deadline + everyMs / 2) {
        this.#polls ??= optionalController();
        poll(this.#polls?.signal).catch(() => {});
      } else {
        this.isExpired = true;
        this.stop(new Error('the deadline has passed'));
      }
    }, everyMs);
  }

  /** The options that let `fetch` cancel the request. */
  get init(): RequestInit {
    return this.#request ? { signal: this.#request.signal } : {};
  }

  /** Settles like `work`, or rejects when the attempt ends. */
  race<T>(work: Promise<T>): Promise<T> {
    return Promise.race([work, this.#interrupted]);
  }

  finish(): void {
    clearInterval(this.#timer);
    this.#unlink?.();
    this.#polls?.abort();
  }

  stop(reason: unknown): void {
    this.#interrupt(reason);
    this.#request?.abort(reason);
  }
}

export function optionalController(): AbortController | undefined {
  return typeof AbortController === 'function' ? new AbortController() : undefined;
}
