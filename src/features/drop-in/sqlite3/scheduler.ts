/**
 * Orders the calls of one `Database`. Calls run one at a time, in call order. As in the `sqlite3` package, a call that a
 * callback makes can overtake exclusive calls that still wait, so that the writes of an `each` precede a queued COMMIT.
 */

export interface Call {
  /** Runs the call and its callbacks. Never rejects. */
  run(): Promise<void>;
  /** Made inside `serialize`, or an `exec` or `wait`. */
  readonly isExclusive?: boolean;
  /** May run concurrently with other such calls. */
  readonly overlaps?: boolean;
  /** May overtake exclusive calls. */
  readonly overtakes?: boolean;
  /** True while it waits for an exclusive call, or is one that waits. */
  isWaiting?: boolean;
}

export class Scheduler {
  /** The calls from the first exclusive one that waits, from `#next` on. */
  #waiting: Call[] = [];
  #next = 0;
  /** The number of admitted calls that have not finished. */
  #pending = 0;
  /** Resolves when all admitted calls have finished. */
  #all: Promise<unknown> = Promise.resolve();
  /** Resolves when the last admitted call that may not overlap has finished. */
  #barrier: Promise<unknown> = this.#all;
  readonly #whenIdle: Call[] = [];

  add(call: Call): void {
    const mustWait = this.#waiting.length > 0 || (call.isExclusive === true && this.#pending > 0);
    call.isWaiting = mustWait && !call.overtakes;
    if (call.isWaiting) this.#waiting.push(call);
    else this.#admit(call);
  }

  /** Runs a call when no other is left, including those that callbacks add meanwhile. */
  addLast(call: Call): void {
    if (this.#pending === 0) this.#admit(call);
    else this.#whenIdle.push(call);
  }

  #admit(call: Call): void {
    call.isWaiting = false;
    this.#pending++;
    const finished = (call.overlaps ? this.#barrier : this.#all).then(async () => {
      await call.run();
      if (--this.#pending === 0) this.#admitNext();
    });
    this.#all = call.overlaps ? this.#all.then(() => finished) : finished;
    if (!call.overlaps) this.#barrier = finished;
  }

  #admitNext(): void {
    const held = this.#waiting;
    if (held.length === 0) {
      const last = this.#whenIdle.shift();
      if (last) this.#admit(last);
      return;
    }
    do this.#admit(held[this.#next++]!);
    while (this.#next < held.length && !held[this.#next]!.isExclusive);
    if (this.#next * 2 < held.length) return;
    this.#waiting = held.slice(this.#next);
    this.#next = 0;
  }
}
