/**
 * Keeps the order of writes that are separate HTTP requests. A write is sent while the previous one is pending, and names that
 * one's key as its predecessor (`wire/write-order.ts`). It is sent again only after its predecessor was, or has finished. So
 * the writes of a backlog are retried in order, and still without waiting for responses.
 */
import { isolatesRequests, markRequest } from '../request-mark.ts';

const HEARTBEAT_MS = 1_000;
/** Sweeps are counted instead of time, so that a blocked isolate does not make its requests look ended. */
const MAX_MISSED_SWEEPS = 3;

/** The pending writes of one client in one Worker request. */
interface Queue {
  readonly isCurrent: () => boolean;
  last?: QueuedWrite | undefined;
  /** A node does not accept predecessors, so each write waits for the earlier ones. */
  isSerial?: boolean;
  missedSweeps: number;
  heartbeat?: ReturnType<typeof setInterval>;
}

/** Counts the attempts of all writes. */
let attempts = 0;

/** Returns a function that appends a write. Each Worker request has its own queue, because it cannot wait for another request. */
export function createWriteQueue(): () => QueuedWrite {
  let queues: Queue[] = [];
  let sweptAt = 0;
  return () => {
    // The platform ends a request without notice, and drops its timers.
    if (Math.abs(Date.now() - sweptAt) >= HEARTBEAT_MS && isolatesRequests()) {
      sweptAt = Date.now();
      for (const one of queues) one.missedSweeps++;
    }
    queues = queues.filter((one) => one.last && one.missedSweeps <= MAX_MISSED_SWEEPS);
    let queue = queues.find((one) => one.isCurrent());
    if (!queue) {
      queue = { isCurrent: markRequest(), missedSweeps: 0 };
      queues.push(queue);
      // The global scope has no timers.
      if (isolatesRequests() && queue.isCurrent())
        queue.heartbeat = setInterval(() => (queue!.missedSweeps = 0), HEARTBEAT_MS);
    }
    return new QueuedWrite(queue);
  };
}

export class QueuedWrite {
  /** Its neighbours among the pending writes. */
  previous: QueuedWrite | undefined;
  next: QueuedWrite | undefined;
  /** The idempotency key of its latest attempt. */
  key: string | undefined;
  /** Set if it has a default timeout. */
  restartTimeout: (() => void) | undefined;
  readonly #queue: Queue;
  #attempt = 0;
  #wake: (() => void) | undefined;

  constructor(queue: Queue) {
    this.#queue = queue;
    this.previous = queue.last;
    if (queue.last) queue.last.next = this;
    queue.last = this;
  }

  /** Pending until the write may be sent. With `isAlone`, that is when all earlier ones have finished. */
  turn(isAlone?: boolean): Promise<void> | undefined {
    const { previous } = this;
    if (!previous || (!isAlone && !this.#queue.isSerial && previous.#attempt > this.#attempt))
      return undefined;
    return new Promise<void>((resolve) => {
      this.#wake = resolve;
    }).then(() => this.turn(isAlone));
  }

  /** Lets the next write follow this attempt. */
  sent(key?: string): void {
    this.key = key;
    this.#attempt = ++attempts;
    if (this.next) this.next.#wake?.();
  }

  /** Restarts the default timeouts of the later writes. */
  progressed(): void {
    for (let later = this.next; later; later = later.next) later.restartTimeout?.();
  }

  /** Applies until the queue is empty. */
  stopPipelining(): void {
    this.#queue.isSerial = true;
  }

  /** Call it once, when the write has succeeded or failed. */
  finish(): void {
    const { previous, next } = this;
    if (previous) previous.next = next;
    if (next) {
      next.previous = previous;
      next.#wake?.();
    } else this.#queue.last = previous;
    if (!previous && !next) clearInterval(this.#queue.heartbeat);
  }
}
