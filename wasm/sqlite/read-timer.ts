/**
 * When a read has used up its engine time, and how many of its short steps are timed at all. A look at a clock costs as
 * much as a short step, so of short steps one in sixteen is timed, for all of them; the time of the others begins when
 * the engine first asks whether it is over.
 */
import type { EngineHost } from '../engine.ts';

/** Short steps of which one is timed. */
const SAMPLED = 16;
/** A longer one stands for itself, and the next one is timed, too. */
const SHORT_MS = 0.1;
/** What a unit of a pattern's work may take: matching cannot be interrupted, and 7,700 of them have taken more than a second. */
const PATTERN_UNIT_MS = 0.1;
/** With no more time than this a read is only tried on the loop: it goes on elsewhere, and begins no match that may take longer. */
const TRIAL_MS = 50;

/** See the file's comment. */
export class ReadTimer {
  leftMs: number = Infinity;
  readonly #host: EngineHost;
  /** When the running step began, −1 while nobody has looked. */
  #start = -1;
  /** Steps until one is timed from its beginning. */
  #untimed = 0;

  constructor(host: EngineHost) {
    this.#host = host;
  }

  /** A step begins. */
  begin(): void {
    this.#start = --this.#untimed > 0 ? -1 : this.#host.monotonicMs();
  }

  /** Whether the running step has used up what was left, or may with so many units of a pattern. */
  isOver(ahead: number = 0): boolean {
    const now = this.#host.monotonicMs();
    if (this.#start < 0) this.#start = now;
    const aheadMs = this.leftMs <= TRIAL_MS ? ahead * PATTERN_UNIT_MS : 0;
    return now - this.#start + aheadMs >= this.leftMs;
  }

  /** The step ended. */
  end(): void {
    if (this.#start < 0) return;
    const ms = this.#host.monotonicMs() - this.#start;
    const isSample = this.#untimed <= 0 && ms < SHORT_MS;
    this.leftMs -= isSample ? ms * SAMPLED : ms;
    if (isSample) this.#untimed = SAMPLED;
    else if (ms >= SHORT_MS) this.#untimed = 0;
  }
}
