/** When recurring backup work is due, also after the date has jumped. */

/** Dates that differ by less than this may both be right. */
export const SKEW_MS = 60_000;

/**
 * Whether work that last ran at the date `lastAt` and runs next at `nextAt` is due. If the last run seems to be in the
 * future, one of the dates is wrong and its age is unknown, so the work is due.
 */
export function isDue(lastAt: number, nextAt: number, wallMs: number): boolean {
  return wallMs >= nextAt || (nextAt < Infinity && wallMs < lastAt - SKEW_MS);
}
