/** How observers and devices report the progress of a transfer. */

/** The progress of a transfer is reported once it has lasted this long. */
export const REPORT_AFTER_MS: number = 500;

/** Rounds the share of an unfinished transfer, so that a status changes rarely. */
export function wholePercent(share: number): number {
  return Math.min(Math.max(Math.floor(100 * share), 0), 99) / 100;
}
