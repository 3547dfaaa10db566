/** Finds the queries that may use the modifiers `'localtime'` and `'utc'`. */

/**
 * Every date function counts, because its modifier may come from a parameter or a row. A name may be quoted, and a comment
 * may precede the parenthesis.
 */
export const DATE_FUNCTION: RegExp =
  /\b(?:date|time|datetime|julianday|unixepoch|strftime)["`\]]?\s*[(/-]/i;

export const VIEW_WITH_ZONE = `SELECT 1 FROM sqlite_schema
  WHERE type = 'view' AND (sql LIKE '%localtime%' OR sql LIKE '%utc%') LIMIT 1`;
