/**
 * Schema tools such as drizzle-kit drop every table that they do not know, except those of libSQL, which they exclude by prefix.
 * Quorlite's own tables cannot be dropped, so that condition excludes them too.
 */

const PREFIX = "'libsql\\_%'";
const CONDITION = /\b(and|where)\s+([\w.]+)\s+not\s+like\s+'libsql\\_%'\s+escape\s+'\\'/gi;

export function hideInternalTables(sql: string): string {
  if (!sql.includes(PREFIX) || !/\bsqlite_(?:master|schema)\b/i.test(sql)) return sql;
  return sql.replace(
    CONDITION,
    "$1 $2 NOT LIKE 'quorlite\\_%' ESCAPE '\\' AND $2 NOT LIKE 'libsql\\_%' ESCAPE '\\'",
  );
}
