/**
 * Keeps repetitions out of short runs, such as CI's. The campaigns `more-seeds` and `long` set `CAMPAIGN_SEEDS`,
 * and run every test file that imports this module, directly or through a helper.
 */
const SEEDS = process.env['CAMPAIGN_SEEDS'];

/** Chooses between a count or subset for CI, and the full one for the campaigns. */
export function ciOrCampaign<T>(ci: T, campaign: T): T {
  return SEEDS === undefined ? ci : campaign;
}

/** Consecutive seeds: `countInCi` of them, or `CAMPAIGN_SEEDS` if that is more. */
export function seeds(countInCi: number, first = 1): number[] {
  const length = Math.max(countInCi, Number(SEEDS ?? 0));
  return Array.from({ length }, (_, at) => first + at);
}

/** The pause between the calls of a background load, which would otherwise take all CPU time. */
export const LOAD_PAUSE_MS: number = ciOrCampaign(25, 0);
