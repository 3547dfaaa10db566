/**
 * Delays `RATE_LIMITED` responses over HTTP under a flood. Most of a refusal's cost is reading the
 * request and writing the response. Only a delay reduces that, because the connection sends nothing
 * meanwhile.
 */
import type { Platform } from '../../platform/contract.ts';
import { Fifo } from '../../util/fifo.ts';
import { RateLimiter } from './rate-limiter.ts';

const PROMPT_PER_SECOND = 100;
const HELD_MS = 250;
/**
 * Delayed responses are released in small batches, so a flood gets little of the event loop however
 * many connections it uses.
 */
const PACE = { responses: 2, pauseMs: 1 } as const;

export class RefusalThrottle {
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  readonly #maxDelayed: number;
  readonly #prompt = new RateLimiter(PROMPT_PER_SECOND);
  /** Responses whose delay has elapsed. */
  readonly #due = new Fifo<() => void>();
  #delayed = 0;

  /** Each delayed response occupies a connection, so at most `maxDelayed` are delayed. */
  constructor(platform: Pick<Platform, 'clock' | 'timers'>, maxDelayed: number) {
    this.#platform = platform;
    this.#maxDelayed = maxDelayed;
  }

  /** Resolves when a refusal may be sent. Undefined if there is no delay. */
  delay(): Promise<void> | undefined {
    const { clock, timers } = this.#platform;
    if (this.#prompt.take(clock.monotonicMs()) || this.#delayed >= this.#maxDelayed)
      return undefined;
    this.#delayed++;
    return new Promise((release) => {
      timers.after(HELD_MS, () => {
        this.#due.push(release);
        if (this.#due.length === 1) timers.after(PACE.pauseMs, this.#releaseSome);
      });
    });
  }

  readonly #releaseSome = (): void => {
    for (let left = PACE.responses; left > 0 && this.#due.length > 0; left--) {
      this.#delayed--;
      this.#due.shift()!();
    }
    if (this.#due.length > 0) this.#platform.timers.after(PACE.pauseMs, this.#releaseSome);
  };
}
