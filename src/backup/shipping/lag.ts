/**
 * Measures backup lag: the age of the oldest entry that is not backed up. It samples the applied
 * index, and thins out older samples.
 */
import type { LogIndex } from '../../wire/entry.ts';

const MAX_SAMPLES = 256;

/** Thinning can only overestimate the lag. */
export class BackupLag {
  /** Entries up to `index` were applied at or after `at`. Ascending. */
  #samples: { readonly index: LogIndex; readonly at: number }[] = [];

  /** Returns the lag in milliseconds, given the applied index and the backed-up index. */
  measure(now: number, applied: LogIndex, backedUp: LogIndex): number {
    const samples = this.#samples;
    if (applied > (samples.at(-1)?.index ?? backedUp)) samples.push({ index: applied, at: now });
    while (samples.length > 0 && samples[0]!.index <= backedUp) samples.shift();
    if (samples.length === MAX_SAMPLES) {
      this.#samples = samples.flatMap(({ at }, i) =>
        i % 2 ? [] : { index: samples[i + 1]!.index, at },
      );
    }
    return Math.round(now - (samples[0]?.at ?? now));
  }
}
