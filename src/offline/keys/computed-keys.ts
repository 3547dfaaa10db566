/** Finds the keys, other than the rowid, that an INSERT computes from other rows, as with `max(id) + 1`. */
import { calls, type Insert, readsColumn, readsTable } from '../insert-syntax.ts';
import type { Schema } from '../schema.ts';

const COUNTS = /^(MAX|MIN|COUNT|SUM|TOTAL|ROW_NUMBER|RANK|DENSE_RANK)$/;
/** An `Insert` belongs to one schema. */
const known = new WeakMap<Insert, readonly string[]>();

/** The columns of `table` that the statement `sql` or a trigger computes. */
export function computedKeys(schema: Schema, table: string, sql: string): string[] {
  const direct = schema.insert(sql);
  const sources = direct?.table === table ? [sql] : schema.triggerInserts(table);
  return sources.flatMap((source) => {
    const insert = schema.insert(source)!;
    if (!known.has(insert)) known.set(insert, keysOf(schema, insert));
    return known.get(insert)!;
  });
}

function keysOf(schema: Schema, insert: Insert): string[] {
  if (!readsTable(insert)) return [];
  const { id, primaryKey, integerKey, unique, references } = schema.table(insert.table);
  return [...new Set([...primaryKey, ...unique])].filter((column) => {
    if (column === id || references.some(({ from }) => from === column)) return false;
    return (schema.expressions(insert, column) ?? [insert.tokens]).some(
      (tokens) =>
        calls(tokens, COUNTS) ||
        (readsColumn(tokens) && (column === integerKey || tokens.some(({ word }) => word === '+'))),
    );
  });
}
