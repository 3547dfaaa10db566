/**
 * How long applying an entry may hold up others before they have their turn. One may hold texts of many statements: it
 * is applied in slices, between two statements the loop serves sockets and timers. What comes of an entry does not
 * depend on where it was cut.
 */
import type { StatementWatch } from '../../wasm/engine.ts';
import type { Steps } from '../wire/long-result.ts';

/** Work that yields where others may have their turn. */
export type Sliced<T> = Steps<T>;

/** The loop that slices are turns of. */
export interface ApplyTurns {
  /** Monotonic milliseconds. */
  now(): number;
  /** Calls back in a later turn, after pending I/O. */
  soon(run: () => void): void;
}

/** Applying gives way after so many milliseconds. */
const SLICE_MS = 10;
/** Where a thread takes over, one statement may have the loop for so many milliseconds, however few its steps are. */
const STATEMENT_MS = 25;

/** See the file's comment. Without turns all work is done at once. */
export class Pace implements StatementWatch {
  readonly #turns: ApplyTurns | null;
  #until = Number.POSITIVE_INFINITY;
  /** When the running statement took its first step; most end before, and cost no look at the clock. */
  #statementAt: number | null = null;
  #busy = false;
  #stopped = false;
  /** The work waits for something else than its next turn. */
  #waits = false;
  /** Goes on with it. */
  #resume: () => void = () => {};

  constructor(turns: ApplyTurns | null) {
    this.#turns = turns;
  }

  /** Whether work was begun and has not ended. */
  get busy(): boolean {
    return this.#busy;
  }

  /** Whether it is time to yield. A look at the clock: worth it between statements, not between rows. */
  due(): boolean {
    return this.#turns !== null && this.#turns.now() >= this.#until;
  }

  begin(): void {
    this.#statementAt = null;
  }

  isOver(): boolean {
    const now = this.#turns?.now() ?? 0;
    return now - (this.#statementAt ??= now) >= STATEMENT_MS;
  }

  /** Waits for what comes later. `start` is given what to call with it, once. */
  *until<T>(start: (come: (value: T) => void) => void): Sliced<T> {
    let come: { readonly value: T } | null = null as { readonly value: T } | null;
    start((value) => {
      come = { value };
      if (this.#waits) this.#resume();
    });
    while (come === null) {
      this.#waits = true;
      yield;
    }
    return come.value;
  }

  /** Does `work` in as many slices as it takes, the first one now. `done` hears what it threw. */
  run(work: Sliced<void>, done: (error: unknown) => void): void {
    if (this.#stopped) return;
    this.#busy = true;
    const turns = this.#turns;
    this.#waits = false;
    if (turns !== null) this.#until = turns.now() + SLICE_MS;
    let error: unknown = null;
    try {
      if (!work.next().done) {
        this.#resume = () => this.run(work, done);
        if (!this.#waits) turns!.soon(this.#resume);
        return;
      }
    } catch (thrown) {
      error = thrown;
    }
    this.#busy = false;
    done(error);
  }

  /** What was begun is never ended. */
  stop(): void {
    this.#stopped = true;
    this.#busy = false;
  }
}

/** Does `work` to its end without a pause. */
export function atOnce<T>(work: Sliced<T>): T {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}
