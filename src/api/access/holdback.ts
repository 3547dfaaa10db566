/**
 * How many `RATE_LIMITED` answers a node gives at once over HTTP, and for how long it holds back the others. Most of what a refusal costs
 * is reading the request and writing the answer, so only a late answer makes a flood cheaper: its connection asks nothing meanwhile.
 */
import type { Platform } from '../../platform/contract.ts';
import { Fifo } from '../../wire/fifo.ts';
import { Rate } from './rate.ts';

const PROMPT_PER_SECOND = 100;
const HELD_MS = 250;
/** So many are let go at a time, then there is a pause: over however many connections a flood comes, it gets a small part of the loop. */
const PACE = { answers: 2, pauseMs: 1 } as const;

/** The refusals of one node. */
export class Holdback {
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  readonly #most: number;
  readonly #prompt = new Rate(PROMPT_PER_SECOND);
  /** Those whose time is over. */
  readonly #due = new Fifo<() => void>();
  #held = 0;

  /** Beyond `most` that are held, answers go at once: each keeps a connection. */
  constructor(platform: Pick<Platform, 'clock' | 'timers'>, most: number) {
    this.#platform = platform;
    this.#most = most;
  }

  /** Resolves when a refusal may be sent; undefined when it may at once. */
  turn(): Promise<void> | undefined {
    const { clock, timers } = this.#platform;
    if (this.#prompt.take(clock.monotonicMs()) || this.#held >= this.#most) return undefined;
    this.#held++;
    return new Promise((release) => {
      timers.after(HELD_MS, () => {
        this.#due.push(release);
        if (this.#due.length === 1) timers.after(PACE.pauseMs, this.#releaseSome);
      });
    });
  }

  readonly #releaseSome = (): void => {
    for (let left = PACE.answers; left > 0 && this.#due.length > 0; left--) {
      this.#held--;
      this.#due.shift()!();
    }
    if (this.#due.length > 0) this.#platform.timers.after(PACE.pauseMs, this.#releaseSome);
  };
}
