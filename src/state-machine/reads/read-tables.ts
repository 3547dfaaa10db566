/** Which tables a read of a transaction is guarded by: those that SQLite's authorizer names, and those that the read opens. */
import { type Reader, SqlError, type Statement } from '../../../wasm/engine.ts';
import type { SqlValue } from '../../wire/value.ts';
import { selectAllOf } from '../database/names.ts';

/** Lower case. The authorizer, which has `named` some, misses a table whose only columns in use are those of USING or NATURAL. */
export function readTables(reader: Reader, sql: string, named: readonly string[]): string[] {
  reader.setDeadline(Infinity);
  const schema = rowsOf(
    reader,
    "SELECT rootpage, tbl_name, iif(type = 'view', sql, '') FROM sqlite_schema",
  );
  const mayMiss = /using|natural/i.test(sql + schema.map(([, , view]) => view));
  const program = mayMiss ? rowsOf(reader, `EXPLAIN ${sql}`) : [];
  const pages = program.filter((row) => row[1] === 'OpenRead').map((row) => row[3]);
  const opened = schema
    .filter(([page]) => pages.includes(page))
    .map(([, name]) => String(name).toLowerCase());
  // SQLite names common table expressions, too, when a statement reads no column of them.
  return [...new Set([...named, ...opened])].filter((name) => compiled(reader, selectAllOf(name)));
}

/** None where the text cannot be compiled, as the EXPLAIN of some PRAGMAs. */
function rowsOf(reader: Reader, sql: string): SqlValue[][] {
  const statement = compiled(reader, sql);
  const rows: SqlValue[][] = [];
  try {
    while (statement?.step()) rows.push(statement.row());
  } finally {
    statement?.reset();
  }
  return rows;
}

function compiled(reader: Reader, sql: string): Statement | null {
  try {
    return reader.prepare(sql);
  } catch (error) {
    if (error instanceof SqlError && (error.kind === 'sql' || error.kind === 'not-allowed'))
      return null;
    throw error;
  }
}
