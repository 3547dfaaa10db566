/**
 * How changes are written down, in checkpoints and on their way to listeners. A block has a count, that many `TableLayout`s as texts of
 * JSON, and items up to its end. An item is a byte for its kind, one for its layout, and what `Item` says; a row is its rowid, if the table
 * has any, and its values.
 */

/** Kinds of items. Append only. */
export const Item = {
  /** The row after. */
  insert: 0,
  /** The row before, the row after. */
  update: 1,
  /** The row before. */
  delete: 2,
  /** The statement. */
  create: 3,
  /** The statement, the table's name after it. */
  alter: 4,
  drop: 5,
  reset: 6,
  /** The name that the table had until now. */
  renamed: 7,
} as const;

/** Added to the kind of the last item of a transaction. */
export const LAST_ITEM = 128;

/** `key` has positions in `columns`. Items without rows need the name only. */
export type TableLayout = readonly [
  name: string,
  columns?: readonly string[],
  key?: readonly number[],
  hasRowid?: boolean,
];

/** A table's name as SQLite compares it: only letters of ASCII have a case. */
export function foldedName(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
