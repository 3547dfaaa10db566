/** The discrete event scheduler, which advances virtual time. */
import { assert } from '../../util/assert.ts';
import type { VirtualEvent } from './contract.ts';
import { Trace } from './trace.ts';

export interface EventOwner {
  /** The process number. */
  readonly number: number;
  readonly name: string;
  readonly alive: boolean;
  /** Whether the event can run now. If not, it has been dropped or deferred. */
  admit(event: WorldEvent): boolean;
}

export interface WorldEvent extends QueuedEvent {
  readonly kind: VirtualEvent['kind'];
  /** Null for an event of the world itself. */
  readonly incarnation: EventOwner | null;
  readonly run: () => void;
  readonly bytes: Uint8Array | null;
  cancelled: boolean;
}

export class Scheduler {
  /** True microseconds since the world began, an integer. */
  now = 0;
  readonly trace: Trace = new Trace();
  readonly #queue = new EventQueue<WorldEvent>();
  readonly #onError: (incarnation: EventOwner | null, error: unknown) => void;

  constructor(onError: (incarnation: EventOwner | null, error: unknown) => void) {
    this.#onError = onError;
  }

  schedule(
    time: number,
    kind: VirtualEvent['kind'],
    incarnation: EventOwner | null,
    run: () => void,
    bytes: Uint8Array | null = null,
  ): WorldEvent {
    assert(Number.isSafeInteger(time), () => `an event at ${time} microseconds`);
    const event = {
      time: Math.max(time, this.now),
      order: 0,
      kind,
      incarnation,
      run,
      bytes,
      cancelled: false,
    };
    this.#queue.push(event);
    return event;
  }

  defer(event: WorldEvent, time: number): void {
    event.time = time;
    this.#queue.push(event);
  }

  /** Runs the next runnable event that is due by `limit`. Returns false if there is none. */
  step(limit: number): boolean {
    for (;;) {
      const next = this.#queue.peek();
      if (next === undefined || next.time > limit) return false;
      this.#queue.pop();
      this.now = next.time;
      if (next.cancelled || (next.incarnation !== null && !next.incarnation.admit(next))) continue;
      this.#run(next);
      return true;
    }
  }

  #run(event: WorldEvent): void {
    const { incarnation } = event;
    this.trace.add(
      this.now,
      event.kind,
      incarnation?.number ?? 0,
      incarnation?.name ?? '',
      '',
      event.bytes,
    );
    try {
      event.run();
    } catch (error) {
      // Errors are ignored if the process died during its own callback.
      if (incarnation === null || incarnation.alive) this.#onError(incarnation, error);
    }
  }
}

interface QueuedEvent {
  /** Microseconds since the world began. */
  time: number;
  /** Tie-breaker, assigned by the queue. */
  order: number;
}

/** A binary heap, ordered by time and then by insertion order. */
class EventQueue<E extends QueuedEvent> {
  readonly #heap: E[] = [];
  #order = 0;

  peek(): E | undefined {
    return this.#heap[0];
  }

  push(event: E): void {
    event.order = this.#order++;
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!before(event, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
  }

  pop(): E | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (heap.length === 0 || last === undefined) return first;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++;
      if (!before(heap[child]!, last)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
    return first;
  }
}

function before(one: QueuedEvent, other: QueuedEvent): boolean {
  return one.time < other.time || (one.time === other.time && one.order < other.order);
}
