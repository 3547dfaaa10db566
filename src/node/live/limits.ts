/** Limits of live queries. */
const MIB = 1024 * 1024;

/** Maximum rows of one result. */
export const LIVE_ROWS = 10_000;
/** Maximum bytes of one result. */
export const LIVE_BYTES: number = 4 * MIB;
/** Maximum distinct queries per node. Subscribers with the same SQL and parameters share one. */
export const NODE_QUERIES = 10_000;
/** Maximum memory for all results on a node. */
export const NODE_BYTES: number = 64 * MIB;
/** A query without subscribers is dropped after one to two such periods. */
export const IDLE_MS = 5000;
/**
 * Notifying a subscriber costs one more listener slot for each `NOTIFY_ROWS` rows it holds and
 * `NOTIFY_BYTES` bytes it receives.
 */
export const NOTIFY_ROWS = 200;
export const NOTIFY_BYTES = 32_768;
/** A query that ran longer than this pauses for as long as it ran. */
export const QUICK_MS = 5;
/** The longest such pause. */
export const REST_MS = 1000;
/** Queries are parked once one of their tables has this many. Fewer run faster on a shared cache. */
export const PARK_FROM_QUERIES = 32;
/** Estimated memory for each page of a parked query. */
export const PARKED_PAGE_BYTES = 64;
/** A query that gains nothing from parking tries it again after this many runs. */
export const MAX_UNTRACED_RUNS = 64;
