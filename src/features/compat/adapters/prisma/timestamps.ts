/** Refuses the default timestamp format for a database that stores its dates as numbers. */
import { quotedName, quotedText } from '../../../../sql/names.ts';
import { badRequest, isClientError } from '../../../../util/error.ts';
import type { AnyClient, Connection } from '../connection.ts';

/** Prisma's schema engine writes numbers to its own table in either format. */
const DATE_COLUMNS = `SELECT t.name, c.name FROM sqlite_schema AS t, pragma_table_info(t.name) AS c
  WHERE t.sql LIKE 'CREATE TABLE%DATETIME%' AND t.name <> '_prisma_migrations' AND c.type LIKE 'DATETIME'`;
/** Rows read of each column. The oldest rows usually come first. */
const SAMPLE_ROWS = 10;

const checked: WeakSet<AnyClient> = new WeakSet();

/** SQLite sorts every number before every string, so a filter with an ISO 8601 string would match the wrong rows. */
export async function requireIsoDates(connection: Connection): Promise<void> {
  if (checked.has(connection.client)) return;
  const column = await findNumericColumn(connection).catch((error: unknown) => {
    // A token may have only the right to write.
    if (isClientError(error) && error.code === 'FORBIDDEN') return null;
    throw error;
  });
  if (column !== null) {
    throw badRequest(
      `the statement did not run, because ${column} stores dates as numbers: pass timestampFormat: 'unixepoch-ms' to PrismaQuorlite, or 'iso8601' if Prisma does not use that column`,
    );
  }
  checked.add(connection.client);
}

async function findNumericColumn(connection: Connection): Promise<string | null> {
  const columns = (await connection.run(DATE_COLUMNS, [])).rows as string[][];
  if (columns.length === 0) return null;
  const cases = columns.map(([table, column]) => {
    const sample = `SELECT ${quotedName(column!)} AS v FROM ${quotedName(table!)} LIMIT ${SAMPLE_ROWS}`;
    return `WHEN EXISTS (SELECT 1 FROM (${sample}) WHERE typeof(v) = 'integer') THEN ${quotedText(`${table}.${column}`)}`;
  });
  const { rows } = await connection.run(`SELECT CASE ${cases.join(' ')} END`, []);
  return rows[0]![0] as string | null;
}
