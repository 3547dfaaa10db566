/** The start time in the name of an upload epoch. */

/** The prefix of the epochs that start at `wallMs`. Epochs sort by time. */
export function epochPrefix(wallMs: number): string {
  return Math.max(0, Math.floor(wallMs)).toString(16).padStart(12, '0');
}

/** 0 for ''. */
export function startOfEpoch(epoch: string): number {
  return Number.parseInt(epoch.slice(0, 12), 16) || 0;
}
