/** Unused. To be deleted with the `rare` option. */
export const rareRequests = undefined;
