/** How many lists over many keys may wait on a node. They are made one after the other, in slices, while writes go on. */
import type { Platform } from '../../platform/contract.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { Callback } from '../contract.ts';
import { inTurns } from '../in-turns.ts';

const MAX_SCANS = 1024;

/** See the file's comment. */
export class Scans {
  readonly #platform: Platform;
  /** In the order in which they came. */
  readonly #line = new Set<Steps<void>>();
  #busy = false;

  constructor(platform: Platform) {
    this.#platform = platform;
  }

  /** Takes the steps of `work` when it is its turn, for up to `timeoutMs` from now. Returns how to give up. */
  run<T>(work: Steps<T>, timeoutMs: number, done: Callback<T>): () => void {
    const scan = this.#within(work, this.#platform.clock.monotonicMs() + timeoutMs, done);
    if (this.#line.size < MAX_SCANS) this.#line.add(scan);
    else
      done(
        new QuorliteError(
          'OVERLOADED',
          `${MAX_SCANS} list operations are already waiting on this node`,
        ),
        null,
      );
    if (!this.#busy) {
      this.#busy = true;
      // Not at once: many short ones would share a turn.
      this.#platform.timers.soon(() =>
        inTurns(this.#platform, this.#all(), () => {
          this.#busy = false;
        }),
      );
    }
    return () => void this.#line.delete(scan);
  }

  *#all(): Steps<void> {
    for (const scan of this.#line) {
      while (this.#line.has(scan) && !scan.next().done) yield;
      this.#line.delete(scan);
    }
  }

  *#within<T>(work: Steps<T>, deadline: number, done: Callback<T>): Steps<void> {
    let step: IteratorResult<void, T>;
    try {
      do {
        yield;
        if (this.#platform.clock.monotonicMs() > deadline) {
          throw new QuorliteError('TIMEOUT', 'the list operation timed out');
        }
        step = work.next();
      } while (!step.done);
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
      return;
    }
    done(null, step.value);
  }
}
