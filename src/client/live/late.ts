/** What a client loads with its first live or cached query. */
export { follow } from './follow.ts';
export { CachedReads } from './query-cache.ts';
