/**
 * How many listeners a node serves in one turn of its loop; the others wait in line. Turns stay short however many listen, so that
 * writes and heartbeats pass, and new connections, of which Node.js accepts one in a turn. Who waits gets more events at once.
 */
import type { Timers } from '../../platform/contract.ts';

const PER_TURN = 8;

/** See the file's comment. The line is no longer than the requests that a node takes. */
export class ListenerTurns {
  readonly #timers: Timers;
  readonly #line = new Map<() => void, number>();
  #served = 0;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Calls `serve`, which counts for `weight` listeners, at once where this turn has room, else in a later one. Returns how to leave the line. */
  take(serve: () => void, weight: number = 1): () => void {
    if (this.#line.size === 0 && this.#served < PER_TURN) this.#serve(serve, weight);
    else this.#line.set(serve, weight);
    return () => this.#line.delete(serve);
  }

  #serve(serve: () => void, weight: number): void {
    if (this.#served === 0) this.#timers.soon(() => this.#next());
    this.#served += weight;
    serve();
  }

  #next(): void {
    this.#served = 0;
    for (const [serve, weight] of this.#line) {
      if (this.#served >= PER_TURN) return;
      this.#line.delete(serve);
      this.#serve(serve, weight);
    }
  }
}
