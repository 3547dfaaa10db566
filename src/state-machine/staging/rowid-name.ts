/** What the rowid of a table is called when a column has taken one of its names. */
import { folded } from '../../wire/sql-names.ts';

/** Undefined when `columns` have taken all three. */
export function rowidName(columns: readonly string[]): string | undefined {
  const taken = columns.map(folded);
  return ['rowid', '_rowid_', 'oid'].find((name) => !taken.includes(name));
}
