/**
 * Time slicing for log entries. A long entry yields to the event loop between statements, so that
 * sockets and timers are served. Its result does not depend on where it yields.
 */
import type { StatementWatch } from '../../wasm/engine.ts';
import type { Steps } from '../wire/long-result.ts';

/** A generator that yields wherever the event loop may run. */
export type Sliced<T> = Steps<T>;

/** The clock and scheduler of the event loop. */
export interface ApplyScheduler {
  /** Monotonic milliseconds. */
  now(): number;
  /** Calls `run` in a later event-loop tick, after pending I/O. */
  soon(run: () => void): void;
}

const SLICE_MS = 10;
/**
 * If a thread is available, one statement may block the event loop for this long, regardless of its
 * step count.
 */
const STATEMENT_MS = 25;

/** Without `scheduler`, work never yields. */
export class TimeSlicer implements StatementWatch {
  readonly #scheduler: ApplyScheduler | null;
  readonly #clock: Pick<ApplyScheduler, 'now'> | null;
  #until = Number.POSITIVE_INFINITY;
  /** The last clock reading of `due` or `run`, and the sum of the times between slices. */
  #readAt = 0;
  #pausedMs = 0;
  /**
   * When the running statement finished its first step. Most finish earlier and never read the
   * clock.
   */
  #statementAt: number | null = null;
  #busy = false;
  #stopped = false;
  /** Whether the work is waiting in `until`. */
  #waits = false;
  #resume: () => void = () => {};

  /** `clock` measures `workedMs` for work that never yields. */
  constructor(
    scheduler: ApplyScheduler | null,
    clock: Pick<ApplyScheduler, 'now'> | null = scheduler,
  ) {
    this.#scheduler = scheduler;
    this.#clock = clock;
  }

  /** A clock that stands still between slices, as of the last call of `due`. Reading it costs nothing. */
  get workedMs(): number {
    return this.#readAt - this.#pausedMs;
  }

  /** Whether work has started and not finished. */
  get busy(): boolean {
    return this.#busy;
  }

  /**
   * Whether it is time to yield. It reads the clock, so call it between statements, not between
   * rows.
   */
  due(): boolean {
    if (this.#clock === null) return false;
    this.#readAt = this.#clock.now();
    return this.#readAt >= this.#until;
  }

  begin(): void {
    this.#statementAt = null;
  }

  isOver(): boolean {
    const now = this.#scheduler?.now() ?? 0;
    return now - (this.#statementAt ??= now) >= STATEMENT_MS;
  }

  /** Runs work that has many short steps, and yields only when it is time to. */
  *steps<T>(work: Steps<T>): Sliced<T> {
    for (;;) {
      const step = work.next();
      if (this.due()) yield;
      if (step.done) return step.value;
    }
  }

  /** Suspends the work until `start` calls its callback, and returns that value. */
  *until<T>(start: (result: (value: T) => void) => void): Sliced<T> {
    let result: { readonly value: T } | null = null as { readonly value: T } | null;
    start((value) => {
      result = { value };
      if (this.#waits) this.#resume();
    });
    while (result === null) {
      this.#waits = true;
      yield;
    }
    return result.value;
  }

  /** Runs the first slice now and schedules the rest. `done` receives the thrown error, or null. */
  run(work: Sliced<void>, done: (error: unknown) => void): void {
    if (this.#stopped) return;
    this.#busy = true;
    const scheduler = this.#scheduler;
    this.#waits = false;
    if (scheduler !== null) {
      const now = scheduler.now();
      this.#pausedMs += now - this.#readAt;
      this.#readAt = now;
      this.#until = now + SLICE_MS;
    }
    let error: unknown = null;
    try {
      if (!work.next().done) {
        this.#resume = () => this.run(work, done);
        if (!this.#waits) scheduler!.soon(this.#resume);
        return;
      }
    } catch (thrown) {
      error = thrown;
    }
    this.#busy = false;
    done(error);
  }

  /** Abandons the current work without calling its `done`. */
  stop(): void {
    this.#stopped = true;
    this.#busy = false;
  }
}

/** Runs `work` to completion without yielding. */
export function runToCompletion<T>(work: Sliced<T>): T {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}
