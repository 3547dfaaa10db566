/** Decides whether a resource grows without bound. */

export interface GrowthLimits {
  /** The tolerated rise from the second quarter of the run to the last. */
  readonly rise: number;
  /** The resource must return to this level during the last quarter. */
  readonly ceiling: number;
  /** Lower samples are ignored, because they show a resource that is being rebuilt. */
  readonly floor?: number;
}

/**
 * Describes the growth of evenly spaced samples, or returns null if they are bounded.
 *
 * The first quarter is warm-up. Each other quarter counts with its minimum, because garbage and old
 * checkpoints come and go, whereas a leak stays. A single step, such as a thread that starts late,
 * is not a trend, so only the ceiling limits it.
 */
export function findGrowth(all: readonly number[], limits: GrowthLimits): string | null {
  const samples = all.filter((sample) => sample >= (limits.floor ?? 0));
  if (samples.length < 4) return 'has too few samples';
  const second = minimumOfQuarter(samples, 1);
  const third = minimumOfQuarter(samples, 2);
  const last = minimumOfQuarter(samples, 3);
  if (last > limits.ceiling) return `stays at ${last} or more, above ${limits.ceiling}`;
  const isSteady = Math.min(third - second, last - third) > limits.rise / 4;
  if (isSteady && last - second > limits.rise) return `keeps growing: ${second}, ${third}, ${last}`;
  return null;
}

function minimumOfQuarter(samples: readonly number[], quarter: number): number {
  const length = samples.length / 4;
  return Math.min(...samples.slice(quarter * length, (quarter + 1) * length));
}
