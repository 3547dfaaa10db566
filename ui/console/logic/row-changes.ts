/**
 * Builds the statements that insert, update and delete one row, with optimistic concurrency
 * control. An update or delete compares the values that it overwrites, so it matches no row after a
 * conflicting write.
 */
import type { JsonValue, ValueKind } from '../../kit/values.ts';
import { type Cell, isSameCell, MAX_CELL_BYTES, parameterOf, storedCell } from './cells.ts';
import { type Position, quote } from './keyset.ts';
import { joined, type Statement } from './statement.ts';

/**
 * More comparisons are merged into one row value comparison, because SQLite limits expression
 * depth.
 */
const MAX_TERMS = 24;

export interface EditedTable {
  readonly name: string;
  readonly sql: string;
  /** The writable columns. `key` is the position in the primary key, or 0. */
  readonly columns: readonly { readonly name: string; readonly key: number }[];
  /** The columns or rowid that identify a row. */
  readonly key: readonly string[];
}

/** A row as it was read, with one cell per column. */
export interface StoredRow {
  readonly key: Position;
  readonly cells: readonly Cell[];
}

/** Edited cells by column position. */
export type Edits = ReadonlyMap<number, Cell>;

type Comparison = readonly [expression: Statement, value: Statement];

/** Selects two rows: the storage classes, which JSON would lose, and then the values. */
export function selectRow(table: EditedTable, key: Position): Statement {
  const names = table.columns.map(({ name }) => quote(name));
  const types = names.map((name) => `typeof(${name})`);
  const values = names.map(
    (name) =>
      `CASE WHEN ${lengthOf(name)} > ${MAX_CELL_BYTES} THEN ${lengthOf(name)} WHEN typeof(${name}) = 'text' THEN CAST(${name} AS BLOB) ELSE ${name} END`,
  );
  const from = [` FROM ${quote(table.name)}`, ...byKey(table, key)];
  return [`SELECT ${types.join()}`, ...from, ` UNION ALL SELECT ${values.join()}`, ...from];
}

/** Parses the result of `selectRow`. Returns null unless exactly one row matched. */
export function rowIn(rows: readonly (readonly JsonValue[])[], key: Position): StoredRow | null {
  if (rows.length !== 2) return null;
  return { key, cells: rows[1]!.map((value, i) => storedCell(rows[0]![i] as ValueKind, value)) };
}

export function insertRow(table: EditedTable, edits: Edits): Statement {
  const given = inOrder(edits).filter(([, { kind }]) => kind !== 'default');
  const into = `INSERT INTO ${quote(table.name)}`;
  if (given.length === 0) return [`${into} DEFAULT VALUES`];
  const names = given.map(([i]) => quote(table.columns[i]!.name));
  const values = given.map(([, cell]) => [{ value: parameterOf(cell) }]);
  return [`${into} (${names.join(', ')})\nVALUES (`, ...joined(values, ', '), ')'];
}

/**
 * Updates only the changed cells, which preserves concurrent writes to other columns. Returns null
 * if nothing changed.
 */
export function updateRow(table: EditedTable, row: StoredRow, edits: Edits): Statement | null {
  const { columns } = table;
  const changed = new Map(inOrder(edits).filter(([i, cell]) => !isSameCell(cell, row.cells[i]!)));
  if (changed.size === 0) return null;
  const sets = [...changed].map(([i, cell]) => [
    `${quote(columns[i]!.name)} = `,
    { value: parameterOf(cell) },
  ]);
  // A rowid can be reused by another row, so compare all columns if there is no primary key.
  const isKeyless = columns.every(({ key }) => key === 0);
  const guard = whereUnchanged(
    table,
    row,
    (i) => isKeyless || changed.has(i) || columns[i]!.key > 0,
  );
  return [`UPDATE ${quote(table.name)}\nSET `, ...joined(sets, ',\n    '), ...guard];
}

export function deleteRow(table: EditedTable, row: StoredRow): Statement {
  return [`DELETE FROM ${quote(table.name)}`, ...whereUnchanged(table, row, () => true)];
}

function inOrder(edits: Edits): [number, Cell][] {
  return [...edits].sort(([one], [other]) => one - other);
}

function whereUnchanged(
  table: EditedTable,
  row: StoredRow,
  matters: (column: number) => boolean,
): Statement {
  const hasCollations = /\bcollate\b/i.test(table.sql);
  const values = table.columns.flatMap(({ name }, i) =>
    matters(i) && (hasCollations || !table.key.includes(name))
      ? [holds(quote(name), row.cells[i]!, hasCollations)]
      : [],
  );
  return [...byKey(table, row.key), ...andAll(values)];
}

function holds(name: string, cell: Cell, hasCollations: boolean): Comparison {
  if (cell.longBytes) return [[lengthOf(name)], [{ value: cell.longBytes }]];
  if (cell.raw) return [[`CAST(${name} AS BLOB)`], [{ value: cell.raw }]];
  const exact = hasCollations && cell.kind === 'text' ? `${name} COLLATE BINARY` : name;
  return [[exact], [{ value: parameterOf(cell) }]];
}

/** Uses `=`, because a virtual table would do a full scan for `IS`. */
function byKey(table: EditedTable, key: Position): Statement {
  const terms = table.key.map((name, i) => [`${quote(name)} = `, { value: key[i]! }]);
  return ['\nWHERE ', ...joined(terms, ' AND ')];
}

function andAll(comparisons: readonly Comparison[]): Statement {
  if (comparisons.length <= MAX_TERMS) {
    return comparisons.flatMap(([expression, value]) => [
      '\n  AND ',
      ...expression,
      ' IS ',
      ...value,
    ]);
  }
  const side = (i: 0 | 1): Statement =>
    joined(
      comparisons.map((one) => one[i]),
      ', ',
    );
  return ['\n  AND (', ...side(0), ')\n   IS (', ...side(1), ')'];
}

function lengthOf(name: string): string {
  return `length(CAST(${name} AS BLOB))`;
}
