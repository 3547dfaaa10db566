/**
 * Rebuilds the vector indexes of a file that libSQL has written. libSQL keeps their entries in shadow tables, so
 * Quorlite would take the indexes for empty.
 */
import { SqliteFailure } from '../../../wasm/local/errors.ts';
import { LIBSQL_METADATA } from '../../import/vector-indexes.ts';
import { quotedName } from '../../sql/names.ts';
import { isVectorIndex, VECTOR_INDEXES } from '../../sql/vector-index.ts';
import type { Connection } from '../contract.ts';

const HAS_METADATA = `EXISTS (SELECT 1 FROM sqlite_schema WHERE name = '${LIBSQL_METADATA}')`;

/** After an error, the caller must close the connection, which rolls the changes back. */
export function rebuildVectorIndexes(connection: Connection): void {
  if (libsqlIndexes(connection).length === 0) return;
  try {
    connection.exec('BEGIN IMMEDIATE');
    // Another instance may have rebuilt them meanwhile.
    for (const [name, , sql] of libsqlIndexes(connection)) {
      connection.exec(`DROP INDEX ${quotedName(name)}; ${sql}`);
      connection.exec(`DROP TABLE IF EXISTS ${quotedName(`${name}_shadow`)}`);
    }
    connection.exec(`DROP TABLE IF EXISTS ${LIBSQL_METADATA}; COMMIT`);
  } catch (error) {
    if (!(error instanceof SqliteFailure)) throw error;
    const message = `The vector indexes that libSQL has created must be rebuilt, which failed: ${error.message}. Correct the cause, and open the database for writing`;
    throw new SqliteFailure(error.code, message, error);
  }
}

type Index = [name: string, table: string, sql: string];

function libsqlIndexes(connection: Connection): Index[] {
  const statement = connection.prepare(`${VECTOR_INDEXES} AND ${HAS_METADATA}`).statement!;
  const indexes: Index[] = [];
  try {
    statement.start([]);
    for (let row = statement.next(false); row; row = statement.next(false))
      indexes.push(row as Index);
  } finally {
    statement.finalize();
  }
  return indexes.filter(([, , sql]) => isVectorIndex(sql));
}
