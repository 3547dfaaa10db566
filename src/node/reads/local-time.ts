/** Keeps a read in local time on the node that received it, because another node may have another time zone. */
import type { SchemaSource } from '../../state-machine/contract.ts';
import type { QueryRequest } from '../contract.ts';

/** A name may be quoted, and a comment may precede the parenthesis. */
const DATE_FUNCTION = /\b(?:date|time|datetime|julianday|unixepoch|strftime)["`\]]?\s*[(/-]/i;
const VIEW_WITH_ZONE = `SELECT 1 FROM sqlite_schema
  WHERE type = 'view' AND (sql LIKE '%localtime%' OR sql LIKE '%utc%') LIMIT 1`;

/** Every date function counts, because its modifier may come from a parameter or a row. */
export function mayReadTimeZone(request: QueryRequest, schema: SchemaSource | undefined): boolean {
  if (!request.timeZone) return false;
  const sql = sqlOf(request);
  if (sql === null) return false;
  return DATE_FUNCTION.test(sql) || schema?.ask(VIEW_WITH_ZONE, [])?.length !== 0;
}

/** Live and cached queries are calls whose first argument is SQL. */
function sqlOf({ sql, call, params }: QueryRequest): string | null {
  if (!call) return sql;
  return sql.startsWith('query.') && Array.isArray(params) ? String(params[0]) : null;
}
