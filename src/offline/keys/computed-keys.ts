/** Finds the keys, other than an inserted rowid, that a statement computes from other rows, as with `max(id) + 1`. */
import { tokensOf } from '../../wire/sql-tokenizer.ts';
import { calls, type Insert, nameOf, readsColumn, readsTable } from '../insert-syntax.ts';
import type { Schema } from '../schema.ts';

const COUNTS = /^(MAX|MIN|COUNT|SUM|TOTAL|ROW_NUMBER|RANK|DENSE_RANK)$/;
/** An `Insert` belongs to one schema. */
const known = new WeakMap<Insert, readonly string[]>();
/** A statement is looked up for each of its rows. */
let last = { sql: '', columns: [] as string[] };

/** The columns of `table` that the statement `sql` or a trigger computes. */
export function computedKeys(schema: Schema, table: string, sql: string): string[] {
  const direct = schema.insert(sql);
  const sources = direct?.table === table ? [sql] : schema.triggerInserts(table);
  const inserted = sources.flatMap((source) => {
    const insert = schema.insert(source)!;
    if (!known.has(insert)) known.set(insert, keysOf(schema, insert));
    return known.get(insert)!;
  });
  return direct === null ? [...inserted, ...updatedKeys(schema, table, sql)] : inserted;
}

/** The keys of `table` that an UPDATE assigns from a subquery or with a FROM clause. */
function updatedKeys(schema: Schema, table: string, sql: string): string[] {
  if (sql !== last.sql) last = { sql, columns: computedAssignments(sql) };
  return last.columns.filter((name) => {
    const { primaryKey, unique } = schema.table(table);
    return primaryKey.includes(name) || unique.includes(name);
  });
}

function computedAssignments(sql: string): string[] {
  if (!/\bfrom\b/i.test(sql) || !/\bset\b/i.test(sql)) return [];
  const tokens = [...tokensOf(sql)];
  const assigned = tokens
    .filter((_, at) => /^(SET|,)$/.test(tokens[at - 1]?.word ?? '') && tokens[at + 1]?.word === '=')
    .map((token) => nameOf(sql, token));
  const isComputed = calls(tokens, COUNTS) || tokens.some(({ word }) => word === '+');
  return isComputed ? assigned : [];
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
