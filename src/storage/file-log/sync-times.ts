/** Estimates how long the next sync may take, and when an idle disk must be probed (rule P11). */
import { SLOW_DISK_MS } from '../limits.ts';

/** Idle time before a probe: in general, and after a sync that contradicts the estimate. */
const PROBE_MS = { steady: 3000, changing: 250 } as const;
/** A sync contradicts the estimate if they differ by this factor. */
const CHANGE_FACTOR = 16;
/** The estimate follows an uneven disk down slowly, and a recovered one within a few syncs. */
const DECAY = { steady: 7 / 8, changing: 1 / 8 } as const;

export class SyncTimes {
  #peakMs = 0;
  #trend: 'steady' | 'changing' = 'steady';

  /** 0 on a fast disk. */
  get slowMs(): number {
    return this.#peakMs > SLOW_DISK_MS ? this.#peakMs : 0;
  }

  get probeAfterMs(): number {
    return this.slowMs > 0 ? PROBE_MS[this.#trend] : PROBE_MS.steady;
  }

  record(ms: number): void {
    const peakMs = this.#peakMs;
    const isChange = ms > CHANGE_FACTOR * peakMs || peakMs > CHANGE_FACTOR * ms;
    this.#trend = isChange ? 'changing' : 'steady';
    this.#peakMs = Math.max(ms, peakMs * DECAY[this.#trend]);
  }
}
