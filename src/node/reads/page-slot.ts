/** The shared memory through which the main thread serves a worker's page requests. */
import { PAGE_SIZE, type PageNumber, type Pin } from '../../../wasm/page-store.ts';
import {
  CONTROL,
  CONTROL_WORDS,
  PAGE_STATE,
  SLOT_PAGES,
} from '../../../wasm/reader-thread/protocol.ts';

/** Time limit for serving one request, which matters when pages come from disk. */
const ANSWER_MS = 1;
/** Above this many pages, finding the changed pages is slower than refetching the needed ones. */
const COMPARED_PAGES = 65_536;
const NONE = new Int32Array(0);

/**
 * The pages that changed between epoch `since` and `pin`. Null if that is unknown or too costly to
 * compute.
 */
export function staleSince(since: number | null, pin: Pin): Int32Array | null {
  if (since === pin.epoch) return NONE;
  return since === null || pin.isExpired || pin.pageCount > COMPARED_PAGES
    ? null
    : pin.changedSince(since);
}

export class PageSlot {
  readonly control: SharedArrayBuffer = new SharedArrayBuffer(4 * CONTROL_WORDS);
  readonly slot: SharedArrayBuffer = new SharedArrayBuffer(SLOT_PAGES * PAGE_SIZE);
  readonly words: Int32Array = new Int32Array(this.control);
  readonly #bytes = new Uint8Array(this.slot);
  readonly #now: () => number;

  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Serves up to `count` pages starting at `first`, and wakes the thread. `copy` writes a page to
   * `out`, and returns false if it was never written. If `copy` throws, the request is refused and
   * the error is rethrown.
   */
  answer(
    first: PageNumber,
    count: number,
    copy: (page: PageNumber, out: Uint8Array) => boolean,
  ): void {
    let given = -1;
    try {
      given = this.#fill(first, count, copy);
    } finally {
      this.#wake(given);
    }
  }

  refuse(): void {
    this.#wake(-1);
  }

  /** Gives the thread credit for one more message. */
  grant(): void {
    Atomics.add(this.words, CONTROL.credits, 1);
    Atomics.notify(this.words, CONTROL.credits);
  }

  #fill(
    first: PageNumber,
    count: number,
    copy: (page: PageNumber, out: Uint8Array) => boolean,
  ): number {
    const until = this.#now() + ANSWER_MS;
    for (let i = 0; i < count; i++) {
      const out = this.#bytes.subarray(i * PAGE_SIZE, (i + 1) * PAGE_SIZE);
      const state = copy(first + i, out) ? PAGE_STATE.present : PAGE_STATE.absent;
      Atomics.store(this.words, CONTROL.states + i, state);
      if (this.#now() >= until) return i + 1;
    }
    return count;
  }

  #wake(given: number): void {
    Atomics.store(this.words, CONTROL.answered, given);
    Atomics.add(this.words, CONTROL.answers, 1);
    Atomics.notify(this.words, CONTROL.answers);
  }
}
