/**
 * Maps the values of a SQLite record to columns. It queries the staged table in the cluster, which
 * avoids parsing CREATE TABLE.
 */
import { rowidName } from '../../../../sql/rowid-name.ts';
import type { ClusterClient } from '../cluster-client.ts';

/** Values of `table_xinfo.hidden` for generated columns. */
const VIRTUAL = 2;
const STORED = 3;

export interface TableLayout {
  /** The column of each stored value, with any rowid first. Null if it is not inserted. */
  readonly slots: readonly (string | null)[];
  /** Like `slots`, but with generated columns. The first `keyWidth` identify the row. */
  readonly stored: readonly (string | null)[];
  readonly keyWidth: number;
  /** The columns of an INSERT without a column list. */
  readonly columns: readonly string[];
  readonly primaryKey: readonly string[];
}

export async function layoutOf(cluster: ClusterClient, table: string): Promise<TableLayout> {
  const [all, indexed, keyIndexes] = await Promise.all([
    cluster.rows<[string, number, number]>(
      'SELECT name, hidden, pk FROM pragma_table_xinfo(?)',
      table,
    ),
    // A WITHOUT ROWID table is its own index.
    cluster.rows<[string, number]>('SELECT name, key FROM pragma_index_xinfo(?)', table),
    cluster.number("SELECT count(*) FROM pragma_index_list(?) WHERE origin = 'pk'", table),
  ]);
  const columns = all
    .filter(([, hidden]) => hidden !== VIRTUAL && hidden !== STORED)
    .map(([name]) => name);
  const primaryKey = all
    .filter(([, , key]) => key > 0)
    .sort((a, b) => a[2] - b[2])
    .map(([name]) => name);
  // A primary key without an index is the rowid.
  const rowid =
    (keyIndexes === 0 ? primaryKey[0] : undefined) ?? rowidName(all.map(([name]) => name)) ?? null;
  const stored =
    indexed.length > 0
      ? indexed.map(([name]) => name)
      : [rowid, ...all.filter(([, hidden]) => hidden !== VIRTUAL).map(([name]) => name)];
  const slots = stored.map((name, at) =>
    at === 0 || (columns.includes(name!) && stored.indexOf(name) === at) ? name : null,
  );
  const keyWidth = indexed.filter(([, isKey]) => isKey).length || 1;
  return { slots, stored, keyWidth, columns, primaryKey };
}
