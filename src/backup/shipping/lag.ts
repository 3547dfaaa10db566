/** How long the oldest entry that is in no backup has waited: from samples of the applied index, thinned out as they age. */
import type { LogIndex } from '../../wire/entry.ts';

const MAX_SAMPLES = 256;

/** Errs on the side of more. */
export class BackupLag {
  /** Entries up to `index` were applied from `at` on; ascending. */
  #samples: { readonly index: LogIndex; readonly at: number }[] = [];

  /** Milliseconds at `now`, when the log is applied and backed up so far. */
  measure(now: number, applied: LogIndex, safe: LogIndex): number {
    const samples = this.#samples;
    if (applied > (samples.at(-1)?.index ?? safe)) samples.push({ index: applied, at: now });
    while (samples.length > 0 && samples[0]!.index <= safe) samples.shift();
    if (samples.length === MAX_SAMPLES) {
      this.#samples = samples.flatMap(({ at }, i) =>
        i % 2 ? [] : { index: samples[i + 1]!.index, at },
      );
    }
    return Math.round(now - (samples[0]?.at ?? now));
  }
}
