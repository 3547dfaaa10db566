/**
 * Pending changes to the rows of a table, and the transaction that saves them with optimistic
 * concurrency control.
 */
import {
  type Cell,
  isSameCell,
  parameterOf,
  plainCell,
  previewOf,
  startExpression,
} from './cells.ts';
import { type Position, quote } from './keyset.ts';
import { joined, type Statement } from './statement.ts';

export interface EditedTable {
  readonly name: string;
  /** `key` is the position in the primary key, or 0. */
  readonly columns: readonly {
    readonly name: string;
    readonly key: number;
    readonly generated: boolean;
  }[];
  /** The columns or rowid that identify a row. */
  readonly key: readonly string[];
}

/** By column name. */
export type Cells = ReadonlyMap<string, Cell>;

/** A row as it was read. */
export interface StoredRow {
  readonly key: Position;
  readonly cells: Cells;
}

export interface RowChange {
  readonly id: string;
  /** The row that the user saw. Null for a new row. */
  readonly seen: StoredRow | null;
  readonly edits: Cells;
  readonly isDeleted: boolean;
  /** The row after another client's conflicting write, until the user has chosen a version. */
  readonly conflict?: StoredRow | 'gone' | undefined;
}

/** A statement of the saving transaction. */
export interface Step {
  readonly change: RowChange;
  readonly statement: Statement;
  readonly expect?: { readonly rows: number } | { readonly rowsAffected: number };
  /** The statement only verifies a row. */
  readonly isCheck?: boolean;
}

export function idOf({ key }: StoredRow): string {
  return JSON.stringify(key);
}

/**
 * All rows are verified before the first write, because a cascade or a trigger may change a later
 * row. Deletions come before updates and inserts, so that those can reuse unique values.
 */
export function stepsOf(table: EditedTable, changes: readonly RowChange[]): Step[] {
  const name = quote(table.name);
  const where = ({ seen }: RowChange): Statement => [' WHERE ', ...anyKey(table.key, [seen!.key])];
  const find = (change: RowChange): Statement => [`SELECT 1 FROM ${name}`, ...where(change)];
  const existing = changes.filter(({ seen }) => seen !== null);
  const deleted = existing.filter(({ isDeleted }) => isDeleted);
  const one = { rowsAffected: 1 };
  return [
    ...existing.map((change) => ({
      change,
      statement: [...find(change), ...isUnchanged(table, change)],
      expect: { rows: 1 },
      isCheck: true,
    })),
    // A cascade may have deleted the row already, so only its absence can be expected.
    ...deleted.flatMap((change) => [
      { change, statement: [`DELETE FROM ${name}`, ...where(change)] },
      { change, statement: find(change), expect: { rows: 0 }, isCheck: true },
    ]),
    ...existing
      .filter(({ isDeleted }) => !isDeleted)
      .map((change) => ({
        change,
        statement: [`UPDATE ${name} SET `, ...assignments(change.edits), ...where(change)],
        expect: one,
      })),
    ...changes
      .filter(({ seen }) => seen === null)
      .map((change) => ({ change, statement: insertion(name, change.edits), expect: one })),
  ];
}

function assignments(edits: Cells): Statement {
  const sets = [...edits].map(([name, cell]) => [
    `${quote(name)} = `,
    { value: parameterOf(cell) },
  ]);
  return joined(sets, ', ');
}

function insertion(table: string, edits: Cells): Statement {
  if (edits.size === 0) return [`INSERT INTO ${table} DEFAULT VALUES`];
  const names = [...edits.keys()].map(quote).join(', ');
  const values = [...edits.values()].map((cell) => [{ value: parameterOf(cell) }]);
  return [`INSERT INTO ${table} (${names}) VALUES (`, ...joined(values, ', '), ')'];
}

/** Matches the rows with these keys. Uses `=`, because a virtual table would scan for `IS`. */
export function anyKey(names: readonly string[], keys: readonly Position[]): Statement {
  const termsOf = (key: Position): Statement[] =>
    names.map((name, i) => [`${quote(name)} = `, { value: key[i]! }]);
  return joined(
    keys.map((key) => joined(termsOf(key), ' AND ')),
    ' OR ',
  );
}

/**
 * The columns that must not have changed. An update leaves the others to concurrent writers. A
 * rowid can be reused by another row, so all columns count if there is no primary key.
 */
function comparedColumns({ columns }: EditedTable, change: RowChange): string[] {
  const comparesAll = change.isDeleted || columns.every(({ key }) => key === 0);
  return columns
    .filter(({ name, generated }) => !generated && change.seen!.cells.has(name))
    .filter(({ name, key }) => comparesAll || key > 0 || change.edits.has(name))
    .map(({ name }) => name);
}

/** One row value comparison, because SQLite limits the depth of an expression. */
function isUnchanged(table: EditedTable, change: RowChange): Statement {
  const pairs = comparedColumns(table, change).map((column) => {
    const name = quote(column);
    const cell = change.seen!.cells.get(column)!;
    if (cell.longBytes) {
      const summary = `printf('%s %s %d', typeof(${name}), ${startExpression(name)}, octet_length(${name}))`;
      return [summary, `${cell.kind} ${cell.start} ${cell.longBytes}`] as const;
    }
    if (cell.raw) return [`CAST(${name} AS BLOB)`, cell.raw] as const;
    return [cell.kind === 'text' ? `${name} COLLATE BINARY` : name, parameterOf(cell)] as const;
  });
  if (pairs.length === 0) return [];
  const values = pairs.map(([, value]) => [{ value }]);
  const expressions = pairs.map(([expression]) => expression).join(', ');
  return [` AND (${expressions}) IS (`, ...joined(values, ', '), ')'];
}

/** The columns in which `now` conflicts with a change. */
export function conflictingColumns(
  table: EditedTable,
  change: RowChange,
  now: StoredRow,
): string[] {
  return comparedColumns(table, change).filter(
    (name) => !isSameCell(change.seen!.cells.get(name)!, now.cells.get(name)!),
  );
}

/** Names a row by its primary key, such as `id = 7`. */
export function labelOf(table: EditedTable, { seen }: RowChange): string {
  if (seen === null) return 'A new row';
  const primary = table.columns.filter(({ name, key }) => key > 0 && seen.cells.has(name));
  if (primary.length === 0) return `Row ${previewOf(plainCell(seen.key[0]!))}`;
  const terms = primary.map(({ name }) => `${name} = ${previewOf(seen.cells.get(name)!)}`);
  return `Row ${terms.join(', ')}`;
}
