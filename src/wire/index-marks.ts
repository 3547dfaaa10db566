/**
 * Marks the indexes whose entries a drop-in driver (decision 0059) or another engine computed differently. The marks are rows
 * of the database, so they reach every copy of its pages. Most tools skip a table with SQLite's own prefix, but some drop or
 * empty all tables. With the prefix `sqlite_stat`, SQLite allows the drop, and a commit that writes to the table counts as a
 * schema change, after which every connection reads the marks again.
 */

/** `name` is the index. `reason` is the name of a replaced built-in function, `case_sensitive_like`, or one of these. */
export const MARKS_TABLE = 'sqlite_stat_quorlite';

/** The index uses LIKE or GLOB, and was filled by a connection in which they never match a BLOB. */
export const LIKE_SKIPS_BLOBS = 'like_skips_blobs';

/** The leader has found the index wrong, or could not check it, and has not rebuilt it. No statement may rely on it. */
export const WRONG_ENTRIES = 'wrong_entries';
