/** Throws for a name that has no budget. */
export function budgetBytes(name: string): number;
/** The total size of files that are compressed separately. */
export function gzippedBytes(files: readonly Uint8Array[]): number;
