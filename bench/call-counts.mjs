/**
 * Call counts shared by the comparisons. The warm-up fills JIT compilers and caches in every
 * process. Measured loops are long enough to include their own garbage collection.
 */

/** Pairs of concurrency and call count. */
export const WARM_UP = [
  [4, 25_000],
  [64, 100_000],
  [256, 100_000],
];

export const MEASURED = [
  [1, 3000],
  [4, 12_000],
  [16, 40_000],
  [64, 100_000],
  [256, 200_000],
];
