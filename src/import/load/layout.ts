/** Which column each value of a record in a SQLite file belongs to. The cluster tells, once it has the table: nobody here parses it. */
import { rowidName } from '../../state-machine/staging/rowid-name.ts';
import type { Cluster } from '../cluster.ts';

/** What `table_xinfo` says of generated columns. */
const VIRTUAL = 2;
const STORED = 3;

/** How a table keeps its rows. */
export interface TableLayout {
  /** The column of each value, that of the rowid first if there is one; null for values that are not inserted. */
  readonly slots: readonly (string | null)[];
  /** What is inserted by a statement that names no columns. */
  readonly columns: readonly string[];
  readonly primaryKey: readonly string[];
}

/** See the file's comment. */
export async function layoutOf(cluster: Cluster, table: string): Promise<TableLayout> {
  const [all, indexed, keyIndexes] = await Promise.all([
    cluster.rows<[string, number, number]>(
      'SELECT name, hidden, pk FROM pragma_table_xinfo(?)',
      table,
    ),
    // A table WITHOUT ROWID is its own index.
    cluster.rows<[string]>('SELECT name FROM pragma_index_xinfo(?)', table),
    cluster.number("SELECT count(*) FROM pragma_index_list(?) WHERE origin = 'pk'", table),
  ]);
  const columns = all
    .filter(([, hidden]) => hidden !== VIRTUAL && hidden !== STORED)
    .map(([name]) => name);
  const primaryKey = all
    .filter(([, , key]) => key > 0)
    .sort((a, b) => a[2] - b[2])
    .map(([name]) => name);
  // A key that needs no index is the rowid.
  const rowid =
    (keyIndexes === 0 ? primaryKey[0] : undefined) ?? rowidName(all.map(([name]) => name)) ?? null;
  const stored =
    indexed.length > 0
      ? indexed.flat()
      : [rowid, ...all.filter(([, hidden]) => hidden !== VIRTUAL).map(([name]) => name)];
  const slots = stored.map((name, at) =>
    at === 0 || (columns.includes(name!) && stored.indexOf(name) === at) ? name : null,
  );
  return { slots, columns, primaryKey };
}
