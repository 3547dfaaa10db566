/**
 * How many rows and bytes the result of a live query may have. How many different ones a node keeps, and in how much memory. For how long
 * it keeps one that nobody follows, and how much of its time they may take.
 */
const MIB = 1024 * 1024;

/** Rows of one result. */
export const LIVE_ROWS = 10_000;
/** Bytes of its values. */
export const LIVE_BYTES: number = 4 * MIB;
/** Different queries of a node; who follows the same text with the same parameters shares one. */
export const NODE_QUERIES = 10_000;
/** Memory of all their results. */
export const NODE_BYTES: number = 64 * MIB;
/** A query that nobody waits for is kept for so long, at most twice, milliseconds. */
export const IDLE_MS = 5000;
/** A follower takes the time of one more listener for so many rows that it has, and for so many bytes that it is sent. */
export const TOLD_ROWS = 200;
/** See `TOLD_ROWS`. */
export const TOLD_BYTES = 32_768;
/** A query that took longer than this rests for as long as it took, milliseconds. */
export const QUICK_MS = 5;
/** The longest rest of a query, milliseconds. */
export const REST_MS = 1000;
