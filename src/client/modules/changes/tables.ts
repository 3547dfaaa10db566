/** Refuses to follow a view or a virtual table, for which the change feed would report nothing. */

import { badRequest } from '../../../util/error.ts';

type Query = (sql: string, params: string[]) => Promise<readonly (readonly unknown[])[]>;

/** Rejects with `BAD_REQUEST`. The operation itself validates the form of `tables`. */
export async function checkFeedTables(tables: unknown, query: Query): Promise<void> {
  if (!Array.isArray(tables)) return;
  const [row] = await query(
    `SELECT name FROM sqlite_schema WHERE rootpage = 0 AND type <> 'trigger' AND name COLLATE NOCASE IN (${tables.map(() => '?')}) LIMIT 1`,
    tables.map(String),
  );
  if (row === undefined) return;
  throw badRequest(
    `${row[0]} is a view or virtual table, which the change feed omits`,
    'nothing was applied; name the ordinary tables that have its data',
  );
}
