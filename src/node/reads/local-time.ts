/** Keeps a read in local time on the node that received it, because another node may have another time zone. */
import { DATE_FUNCTION, VIEW_WITH_ZONE } from '../../sql/local-time.ts';
import type { SchemaSource } from '../../state-machine/contract.ts';
import type { QueryRequest } from '../contract.ts';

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
