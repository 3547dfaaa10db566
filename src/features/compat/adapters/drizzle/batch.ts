/** Sends the batches of both Drizzle drivers. */
import type { ArrayResult, Connection } from '../connection.ts';
import { refuseDates } from '../dates.ts';
import { throwAsSqlite } from '../sqlite-error.ts';

/** A prepared query, or Drizzle's own object for raw SQL. */
interface BatchQuery {
  getQuery(): { sql: string; params: unknown[] };
}

export async function runBatch(
  connection: Connection,
  queries: readonly BatchQuery[],
  logger: { logQuery(sql: string, params: unknown[]): void } | undefined,
): Promise<ArrayResult[]> {
  try {
    const statements = queries.map((one) => one.getQuery());
    for (const { sql, params } of statements) {
      refuseDates(params, 'drizzle');
      logger?.logQuery(sql, params);
    }
    return await connection.atomically(statements);
  } catch (error) {
    throwAsSqlite(error);
  }
}
