/** SQL that names a table. */

/** Compiling this query shows whether the table or view exists, and which tables it reads. */
export function selectAllOf(table: string): string {
  return `SELECT * FROM "${table.replaceAll('"', '""')}"`;
}
