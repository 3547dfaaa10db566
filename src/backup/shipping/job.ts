/** A recurring backup task. Runs never overlap, and failures back off exponentially. */
import type { Clock } from '../../platform/contract.ts';
import { asQuorliteError, type QuorliteError } from '../../util/error.ts';
import { backoff } from '../../util/retry.ts';

const FIRST_PAUSE_MS = 250;

export class Job {
  /** Error of the last run; null if it succeeded. */
  failure: QuorliteError | null = null;
  running: Promise<void> | null = null;
  readonly #clock: Clock;
  readonly #work: () => Promise<void>;
  readonly #lastPauseMs: number;
  readonly #failed: (error: QuorliteError, isFirst: boolean) => void;
  #queued: Promise<void> | null = null;
  readonly #waiting = new Set<(error: QuorliteError) => void>();
  #failures = 0;
  #notBefore = 0;

  constructor(
    clock: Clock,
    work: () => Promise<void>,
    lastPauseMs: number,
    failed: (error: QuorliteError, isFirst: boolean) => void,
  ) {
    this.#clock = clock;
    this.#work = work;
    this.#lastPauseMs = lastPauseMs;
    this.#failed = failed;
  }

  /** Starts a run, unless one is in progress or the backoff has not elapsed. */
  startIfIdle(): void {
    if (this.running === null && this.#clock.monotonicMs() >= this.#notBefore) void this.#begin();
  }

  /** Waits for a new run, shared by concurrent callers. Rejects at the next failure. */
  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(reject);
      this.#queued ??= Promise.resolve(this.running).then(() => {
        this.#queued = null;
        return this.running ?? this.#begin();
      });
      void this.#queued.then(() => {
        this.#waiting.delete(reject);
        resolve();
      });
    });
  }

  /** Reports a failure, even one that the current run retries. Null reports recovery. */
  report(error: QuorliteError | null): void {
    const isFirst = this.failure === null;
    this.failure = error;
    if (error === null) return;
    this.#failed(error, isFirst);
    for (const reject of this.#waiting) reject(error);
    this.#waiting.clear();
  }

  #begin(): Promise<void> {
    this.running = this.#work().then(
      () => this.#ended(null),
      (error) => this.#ended(asQuorliteError(error, 'not-applied')),
    );
    return this.running;
  }

  #ended(error: QuorliteError | null): void {
    this.running = null;
    if (error === null) {
      this.failure = null;
      this.#failures = 0;
      this.#notBefore = 0;
      return;
    }
    this.#failures++;
    const pauseMs = backoff([FIRST_PAUSE_MS, this.#lastPauseMs], this.#failures);
    this.#notBefore = this.#clock.monotonicMs() + pauseMs;
    this.report(error);
  }
}
