/**
 * No `INSERT` can set a stored generated column, so the cluster computes its values again. They differ from the file's if
 * its program had another function of the same name.
 */
import { foldCase, quotedName } from '../../../../sql/names.ts';
import { storedColumnsOf } from '../../../../sql/stored-columns.ts';
import { badRequest } from '../../../../util/error.ts';
import { ByteReader, repeated } from '../../../../wire/bytes.ts';
import { objectKey, STAGED } from '../../../../wire/import-steps.ts';
import { readValue, type SqlValue } from '../../../../wire/value.ts';
import type { Part, RowBlock } from '../blocks.ts';
import type { ClusterClient } from '../cluster-client.ts';
import type { Plan } from '../plan/plan.ts';
import type { Source } from '../source.ts';
import { layoutOf, type TableLayout } from './layout.ts';

interface Compared {
  readonly layout: TableLayout;
  readonly columns: readonly string[];
}

/** Compares the staged tables with a SQLite file, which it reads again only if they have such columns. Throws `BAD_REQUEST`. */
export async function checkGeneratedValues(
  cluster: ClusterClient,
  plan: Plan,
  source: Source<Part>,
): Promise<void> {
  const tables = new Map<string, Compared>();
  for (const table of plan.survey.tallies.keys()) {
    const definition = plan.survey.objects.get(objectKey('table', table))?.sql ?? '';
    const columns = storedColumnsOf(table, definition).map(({ name }) => name);
    if (columns.length === 0 || plan.routeOf(table) !== 'staged') continue;
    const layout = await layoutOf(cluster, STAGED + table);
    // Columns can hide all names of the rowid.
    if (layout.stored[0] !== null) tables.set(table, { layout, columns });
  }
  if (tables.size === 0) return;
  for await (const part of source.parts()) {
    const compared = part.kind === 'block' && tables.get(foldCase(part.table));
    if (compared) await checkBlock(cluster, part, compared);
  }
}

async function checkBlock(
  cluster: ClusterClient,
  block: RowBlock,
  { layout, columns }: Compared,
): Promise<void> {
  const { stored, keyWidth } = layout;
  const rows = rowsOf(block);
  const key = stored
    .slice(0, keyWidth)
    .map((name, at) => `s.${quotedName(name!)} = v.column${at + 1}`);
  const values = rows.map(() => `(${'?, '.repeat(keyWidth)}?)`).join(', ');
  for (const column of columns) {
    const at = stored.indexOf(column);
    const isEqual = `s.${quotedName(column)} COLLATE BINARY IS v.column${keyWidth + 1}`;
    const differing = await cluster.number(
      `SELECT count(*) FROM (VALUES ${values}) AS v WHERE NOT EXISTS
        (SELECT 1 FROM ${quotedName(STAGED + block.table)} AS s WHERE ${[...key, isEqual].join(' AND ')})`,
      ...rows.flatMap((row) => [...row.slice(0, keyWidth), row[at] ?? null]),
    );
    if (differing === 0) continue;
    throw badRequest(
      `the generated column ${column} of table ${block.table} has other values in the file than the cluster's functions compute`,
      "to keep the values, import a UTF-8 file with `pages`; to compute them again, import the output of sqlite3's .dump",
    );
  }
}

function rowsOf({ bytes, count, width }: RowBlock): SqlValue[][] {
  const input = new ByteReader(bytes);
  return repeated(count, () => {
    // Each row begins with its line.
    input.uint();
    return repeated(width, () => readValue(input));
  });
}
