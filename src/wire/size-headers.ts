/** The response headers that D1's `meta.size_after` comes from. */

/** The bytes of the database. */
export const SIZE_HEADER = 'quorlite-database-size';
/** The log index that the size belongs to, for a single call. Its response may begin before the call has run. */
export const SIZE_INDEX_HEADER = 'quorlite-database-size-index';
