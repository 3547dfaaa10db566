/**
 * What a read at an observer waits for, as long as `limits.ts` says: first data, a bound of lag, or that an observer
 * that slept has caught up.
 */
import type { FreshRequest } from '../node/contract.ts';
import type { TimerHandle, Timers } from '../platform/contract.ts';
import type { LogIndex } from '../wire/entry.ts';
import { QuorliteError } from '../wire/error.ts';
import type { FeedPosition } from '../wire/observe.ts';
import { POSITION_MS } from './limits.ts';
import type { Observer } from './observer.ts';

/** What it needs of the observer around it. */
export interface FreshnessOptions {
  readonly observer: Observer;
  readonly timers: Timers;
  /** Nothing comes in by itself. */
  readonly sleeps: boolean;
  now(): number;
}

/** Pause before a feeder that could not tell is asked again, milliseconds. */
const ASK_AGAIN_MS = 50;

type Passed<R> = (error: QuorliteError | null, request: R | null) => void;

/** See the file's comment. */
export class Freshness {
  readonly #options: FreshnessOptions;
  /** Wait for the first data. */
  readonly #first = new Set<() => void>();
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
    const { machine } = this.#options.observer;
    if (machine.applied.index > 0) return this.#catchUp(request, seen, pass);
    let stop: () => void = () => {};
    const timer = this.#after(request.timeoutMs, () => {
      this.#first.delete(go);
      const what = `this observer has no data yet: ${this.#options.observer.waiting()}`;
      pass(new QuorliteError('NOT_READY', what), null);
    });
    const go = (): void => {
      this.#options.timers.cancel(timer);
      stop = this.#catchUp(request, seen, pass);
    };
    this.#first.add(go);
    return () => {
      this.#first.delete(go);
      this.#options.timers.cancel(timer);
      stop();
    };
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

  /** More is applied. */
  applied(): void {
    if (this.#first.size === 0 || this.#options.observer.machine.applied.index === 0) return;
    const waiting = [...this.#first];
    this.#first.clear();
    for (const go of waiting) go();
  }

  /** Nothing comes any more: who waits goes on to the gate, which says why. */
  close(): void {
    for (const go of [...this.#first]) go();
    this.#first.clear();
    for (const answered of [...this.#asked]) answered(null);
  }
}
