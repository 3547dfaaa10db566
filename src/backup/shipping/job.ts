/** How work on backups is repeated after a failure: one run at a time, with pauses that double up to a limit. */
import type { Clock } from '../../platform/contract.ts';
import { asQuorliteError, type QuorliteError } from '../../wire/error.ts';

const FIRST_PAUSE_MS = 250;

/** Work that recurs. */
export class Job {
  /** Why the last run failed; null when it did not. */
  failure: QuorliteError | null = null;
  /** The run that is under way. */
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

  /** Begins a run, unless one is under way or has failed a moment ago. */
  nudge(): void {
    if (this.running === null && this.#clock.monotonicMs() >= this.#notBefore) void this.#begin();
  }

  /** Waits for a run that begins from now on, which those who ask meanwhile share; rejects at the next failure. */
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

  /** Tells of a failure, also of one that the run outlasts; null when it has. */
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
    const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** this.#failures++, this.#lastPauseMs);
    this.#notBefore = this.#clock.monotonicMs() + pauseMs;
    this.report(error);
  }
}
