/** Runs key scans (list operations) one after another, in time slices, while writes continue. */

import type { Platform } from '../../platform/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { Callback, FreshRequest } from '../contract.ts';
import { ADMIN, Claim, SharedPool } from '../pools.ts';
import { runSliced } from '../run-sliced.ts';

const MAX_SCANS = 1024;

export class Scans {
  readonly #platform: Platform;
  /** In arrival order. */
  readonly #queue = new Map<Steps<void>, Claim>();
  readonly #pool = new SharedPool({ what: 'waiting list operations', size: MAX_SCANS });
  #busy = false;

  constructor(platform: Platform) {
    this.#platform = platform;
  }

  /** Queues `work`. `timeoutMs` includes the wait. Returns a cancel function. */
  run<T>(
    work: Steps<T>,
    { timeoutMs, owner = ADMIN }: Pick<FreshRequest, 'timeoutMs' | 'owner'>,
    done: Callback<T>,
  ): () => void {
    const scan = this.#within(work, this.#platform.clock.monotonicMs() + timeoutMs, done);
    const refusal = this.#pool.refusal(owner, 1);
    if (refusal !== null) {
      done(refusal, null);
      return () => {};
    }
    const claim = new Claim(owner);
    claim.force(this.#pool, 1);
    this.#queue.set(scan, claim);
    if (!this.#busy) {
      this.#busy = true;
      // Deferred, because many short scans would otherwise run in one tick.
      this.#platform.timers.soon(() =>
        runSliced(this.#platform, this.#all(), () => {
          this.#busy = false;
        }),
      );
    }
    return () => this.#remove(scan);
  }

  #remove(scan: Steps<void>): void {
    this.#queue.get(scan)?.close();
    this.#queue.delete(scan);
  }

  *#all(): Steps<void> {
    for (const scan of this.#queue.keys()) {
      while (this.#queue.has(scan) && !scan.next().done) yield;
      this.#remove(scan);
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
