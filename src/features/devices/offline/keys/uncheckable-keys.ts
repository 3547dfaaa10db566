/** Refuses the writes whose random keys could move to other rows without a check noticing it. */

import type { QuorliteError } from '../../../../util/error.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import type { RowValues, TracedStatement } from '../../apply/row-trace.ts';
import { calls, type Insert, readsColumn } from '../insert-syntax.ts';
import { needsConnection } from '../protocol.ts';
import type { Schema } from '../schema.ts';

export const RANDOM: RegExp = /^(UUID[47]|RANDOM|RANDOMBLOB)$/;
const COLLECTS = /^(JSONB?_GROUP_\w+|GROUP_CONCAT|STRING_AGG)$/;
const TIME =
  /^(\d{4}-\d\d-\d\d[ T]?)?(\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?$|^\d+(\.\d+)?$/;

/** Whether each random value has a fixed place. An aggregate can collect one for each row of a query. */
export function hasFixedDraws(insert: Insert | null): insert is Insert {
  return insert?.hasFixedRows === true && !calls(insert.tokens, COLLECTS);
}

/** The hook reports no values of a virtual table. A trigger may copy a key there from a row that is checked. */
export function refuseVirtualKeys(schema: Schema, { sql, changes }: TracedStatement): void {
  const tables = new Set(changes?.flatMap(({ table, kind }) => (kind === 'delete' ? [] : [table])));
  const virtual = [...tables].filter((table) => schema.typeOf(table) === 'virtual');
  const isFixed = hasFixedDraws(schema.insert(sql));
  for (const table of virtual) {
    const steps = schema.triggerInserts(table).map((step) => schema.insert(step)!);
    const drawing = steps.filter(({ tokens }) => calls(tokens, RANDOM));
    const isCopy = drawing.length === 0 && virtual.length < tables.size;
    if (isCopy || (isFixed && drawing.every(hasFixedDraws))) continue;
    throw uncheckable(`selected rows of the virtual table ${table}`);
  }
}

interface Selection {
  readonly table: string;
  /** The statements that may have written the rows. */
  readonly sources: readonly string[];
  readonly rows: readonly RowValues[];
  /** The columns that depend on the clock, which no check can compare. */
  readonly timed: readonly string[];
  /** The other columns, if they tell the rows apart. */
  readonly identity: readonly string[];
}

/** Selected data may be combined with the clock only into a plain time, and other data must identify the row. */
export function refuseTimedRows(schema: Schema, selection: Selection): void {
  const { table, sources, rows, timed, identity } = selection;
  const isSelected = (column: string): boolean =>
    sources.some((sql) => {
      const insert = schema.insert(sql);
      return (insert && schema.expressions(insert, column))?.some(readsColumn) ?? true;
    });
  for (const column of timed.filter(isSelected)) {
    if (identity.some(isSelected) && rows.every((row) => isTime(row.get(column)))) continue;
    throw uncheckable(`rows that mix selected data with the current time in ${table}.${column}`);
  }
}

function isTime(value: SqlValue | undefined): boolean {
  return typeof value === 'string' ? TIME.test(value) : !(value instanceof Uint8Array);
}

function uncheckable(rows: string): QuorliteError {
  return needsConnection(
    `a write that generates random keys for ${rows}`,
    'read the rows first and pass their keys and values as parameters',
  );
}
