/**
 * What a read at an observer waits for, as long as `limits.ts` says: a bound of lag, or that an observer
 * that has just started or has slept has caught up.
 */
import type { FreshRequest } from '../node/contract.ts';
import type { TimerHandle, Timers } from '../platform/contract.ts';
import type { LogIndex } from '../wire/entry.ts';
import { QuorliteError } from '../wire/error.ts';
import type { FeedPosition } from '../wire/observe.ts';
import { ASK_AGAIN_MS, POSITION_MS } from './limits.ts';
import type { Observer } from './observer.ts';

/** What it needs of the observer around it. */
export interface FreshnessOptions {
  readonly observer: Observer;
  readonly timers: Timers;
  /** Nothing comes in by itself. */
  readonly sleeps: boolean;
  now(): number;
}

type Passed<R> = (error: QuorliteError | null, request: R | null) => void;

/** See the file's comment. */
export class Freshness {
  readonly #options: FreshnessOptions;
  /** Reads that wait for the observer to catch up after its start, by the function that releases them. */
  readonly #held = new Map<() => void, FreshRequest>();
  /** Wait for the cluster's position. */
  readonly #asked = new Set<(position: FeedPosition | null) => void>();

  constructor(options: FreshnessOptions) {
    this.#options = options;
  }

  /**
   * Calls `pass` with the request as the read gate takes it, as soon as it may go there; its index and its lag are the gate's
   * to check. `seen`: what a `session` read must not be older than. Returns how to give up.
   */
  reach<R extends FreshRequest>(request: R, seen: LogIndex, pass: Passed<R>): () => void {
    const { observer, timers } = this.#options;
    const heldMs = this.#heldMs(request);
    if (heldMs <= 0) return this.#catchUp(request, seen, pass);
    let stop: () => void = () => {};
    // A read of stored data keeps half of its time for running.
    const waitMs =
      heldMs === Infinity ? request.timeoutMs : Math.min(heldMs, request.timeoutMs / 2);
    const timer = this.#after(waitMs, () => {
      if (observer.catchUp.isUsable) return go();
      this.#held.delete(go);
      const what = `this observer has no data yet: ${observer.waiting()}`;
      pass(new QuorliteError('NOT_READY', what), null);
    });
    const go = (): void => {
      this.#held.delete(go);
      timers.cancel(timer);
      stop = this.#catchUp(request, seen, pass);
    };
    this.#held.set(go, request);
    return () => {
      this.#held.delete(go);
      timers.cancel(timer);
      stop();
    };
  }

  /** How much longer a read waits for the observer to catch up after its start, in milliseconds. */
  #heldMs({ consistency }: FreshRequest): number {
    const { catchUp, feeders } = this.#options.observer;
    const ms = catchUp.holdsBack(consistency);
    return ms > 0 && catchUp.isUsable && feeders.isOffline ? 0 : ms;
  }

  #catchUp<R extends FreshRequest>(request: R, seen: LogIndex, pass: Passed<R>): () => void {
    const { consistency } = request;
    const { observer, sleeps, now } = this.#options;
    if (consistency === 'stale') {
      pass(null, request);
      return () => {};
    }
    if (typeof consistency === 'object') {
      const isFresh = (): boolean =>
        (observer.lag.lagMs(now()) ?? Infinity) <= consistency.maxLagMs;
      if (!isFresh()) {
        return this.#ask(request, pass, (position) =>
          position === null || isFresh() ? request : null,
        );
      }
      pass(null, request);
      return () => {};
    }
    const atLeast = Math.max(request.minIndex ?? 0, seen);
    const bounded = (index: LogIndex): R => ({
      ...request,
      minIndex: Math.max(atLeast, index),
    });
    if (sleeps) {
      // What one saw oneself suffices while the cluster cannot be asked.
      return this.#ask(request, pass, (position) => bounded(position?.index ?? 0));
    }
    pass(null, bounded(0));
    return () => {};
  }

  /**
   * Waits for a position of the cluster that `ready` makes a request of, though not for long, and until it is applied here.
   * In the end `ready` gets null.
   */
  #ask<R extends FreshRequest>(
    request: R,
    pass: Passed<R>,
    ready: (position: FeedPosition | null) => R | null,
  ): () => void {
    const { observer, timers } = this.#options;
    let withdraw: () => void = () => {};
    const leave = (): void => {
      this.#asked.delete(answered);
      withdraw();
      timers.cancel(timer);
    };
    const applied = (position: FeedPosition): void => {
      const next = ready(position);
      if (next === null) {
        askAgain();
        return;
      }
      leave();
      pass(null, next);
    };
    const answered = (position: FeedPosition | null): void => {
      this.#asked.delete(answered);
      if (position !== null) {
        withdraw = observer.waiters.wait(position.index, () => applied(position));
        return;
      }
      leave();
      pass(null, ready(null));
    };
    const askAgain = (): void => {
      const again = this.#after(
        ASK_AGAIN_MS,
        () => this.#asked.add(answered) && observer.feeders.ask(),
      );
      withdraw = () => timers.cancel(again);
    };
    const timer = this.#after(Math.min(request.timeoutMs, POSITION_MS), () => answered(null));
    this.#asked.add(answered);
    observer.feeders.ask();
    return leave;
  }

  #after(ms: number, run: () => void): TimerHandle {
    return this.#options.timers.after(ms, run);
  }

  /** The cluster's position came. */
  position(position: FeedPosition): void {
    for (const answered of [...this.#asked]) answered(position);
  }

  /** Releases the reads that need not wait any longer. */
  changed(): void {
    if (!this.#options.observer.catchUp.isUsable) return;
    for (const [go, request] of this.#held) if (this.#heldMs(request) <= 0) go();
  }

  /** Nothing comes any more: who waits goes on to the gate, which says why. */
  close(): void {
    for (const go of [...this.#held.keys()]) go();
    for (const answered of [...this.#asked]) answered(null);
  }
}
