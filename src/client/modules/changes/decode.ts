/**
 * Decodes blocks of the change feed into events: filters tables, names columns and extracts keys.
 */

import { foldCase } from '../../../sql/names.ts';
import { equalBytes } from '../../../util/equal-bytes.ts';
import { ByteReader, malformed, readCounted } from '../../../wire/bytes.ts';
import { readJsonText } from '../../../wire/json-text.ts';
import { Item, LAST_ITEM, type TableLayout } from '../../../wire/modules/changes/format.ts';
import type { BlockRow } from '../../../wire/modules/changes/operations.ts';
import { logIndexOf } from '../../../wire/modules/positions.ts';
import { readValue, type SqlValue, TAG_REAL, TAG_TEXT } from '../../../wire/value.ts';
import type { IntegerMode, Row } from '../../statements.ts';
import type { Change, ChangeEvent } from './contract.ts';

/** Not fatal, because SQLite can store invalid UTF-8. Queries decode it the same way. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Events, and the position to resume after. */
export interface ChangePage {
  readonly events: readonly ChangeEvent[];
  readonly reached: string;
}

interface DecodeOptions {
  wants(table: string): boolean;
  readonly integers: IntegerMode;
}

export function decodePage(
  rows: readonly (readonly SqlValue[])[],
  tables: readonly string[] | null | undefined,
  integers: IntegerMode = 'auto',
): ChangePage {
  const folded = tables?.map(foldCase);
  const wants = (table: string): boolean => folded?.includes(foldCase(table)) !== false;
  const blocks = rows.slice(0, -1) as unknown as BlockRow[];
  const [reached, ...series] = rows.at(-1)!;
  const events = blocks.flatMap((block) => eventsOf(block, series, { wants, integers }));
  return { events, reached: reached as string };
}

function eventsOf(
  [, index, first, had, time, more, body]: BlockRow,
  series: readonly unknown[],
  options: DecodeOptions,
): ChangeEvent[] {
  const input = new ByteReader(body);
  const layouts = readLayouts(input);
  const wanted = layouts.map(([name]) => options.wants(name));
  const events: ChangeEvent[] = [];
  for (let part = first; input.remaining > 0; part++) {
    let changes: Change[] | undefined;
    for (let kind = 0; kind < LAST_ITEM && input.remaining > 0;) {
      kind = input.u8();
      const layout = input.u8();
      const change = readChange(input, kind % LAST_ITEM, layouts[layout], options);
      if (wanted[layout]) changes ??= [];
      if (wanted[layout] && change !== null) changes?.push(change);
    }
    if (changes === undefined || part <= had) continue;
    events.push({
      id: `${index}.${part}`,
      index: logIndexOf(index, series),
      time,
      changes,
      ...(more === 1 && { more: true }),
    });
  }
  return events;
}

export function readLayouts(input: ByteReader): TableLayout[] {
  return readCounted(input, () => {
    const layout = readJsonText<TableLayout>(input);
    const [name, columns = [], key = []] = Array.isArray(layout) ? layout : [];
    const hasLists = Array.isArray(columns) && Array.isArray(key);
    if (typeof name === 'string' && hasLists && key.every((at) => at in columns)) return layout;
    throw malformed('layout of a table');
  });
}

/** Reads the payload of an item, after its kind and layout bytes. */
export function readChange(
  input: ByteReader,
  kind: number,
  layout: TableLayout | undefined,
  options: DecodeOptions,
): Change | null {
  if (layout === undefined) throw malformed('a change of no table');
  const [table] = layout;
  switch (kind) {
    case Item.create:
      return { op: 'create', table, sql: input.wholeText() };
    case Item.alter: {
      const [sql, to] = [input.wholeText(), input.wholeText()];
      return { op: 'alter', table, sql, ...(to !== table && { to }) };
    }
    case Item.renamed:
      // A listener that did not follow the old name has not seen the table's rows.
      return options.wants(input.wholeText()) ? null : { op: 'reset', table };
    case Item.drop:
      return { op: 'drop', table };
    case Item.reset:
      return { op: 'reset', table };
    default:
      return readRowChange(input, kind, layout, options.integers);
  }
}

function readRowChange(
  input: ByteReader,
  kind: number,
  layout: TableLayout,
  integers: IntegerMode,
): Change {
  const [which, row] = readRow(input, layout, integers);
  if (kind === Item.insert) return { op: 'insert', ...which, after: row };
  if (kind === Item.delete) return { op: 'delete', ...which, before: row };
  const [now, after] = readRow(input, layout, integers);
  const hasMoved = Object.entries(which.key).some(([name, value]) => !isSame(value, now.key[name]));
  return { op: 'update', ...now, ...(hasMoved && { oldKey: which.key }), before: row, after };
}

function readRow(
  input: ByteReader,
  [table, columns = [], positions = [], hasRowid]: TableLayout,
  integers: IntegerMode,
): [which: { table: string; key: Row; rowid?: number | bigint }, row: Row] {
  const rowid = hasRowid ? (readCell(input, integers) as number | bigint) : null;
  const cells = columns.map((name) => [name, readCell(input, integers)] as const);
  const parts = positions.map((position) => cells[position]!);
  // SQLite lets several rows have a NULL in their primary key.
  if (parts.length === 0 || parts.some(([, value]) => value === null)) parts.push(['rowid', rowid]);
  const key = Object.fromEntries(parts);
  return [rowid === null ? { table, key } : { table, key, rowid }, Object.fromEntries(cells)];
}

function readCell(input: ByteReader, integers: IntegerMode): SqlValue {
  const tag = input.bytes[input.at];
  if (tag === TAG_TEXT) {
    input.skip(1);
    return decoder.decode(input.blob());
  }
  const value = readValue(input);
  if (integers === 'bigint' && typeof value === 'number' && tag !== TAG_REAL) return BigInt(value);
  return integers === 'number' && typeof value === 'bigint' ? Number(value) : value;
}

function isSame(a: SqlValue, b: SqlValue | undefined): boolean {
  return a === b || (a instanceof Uint8Array && b instanceof Uint8Array && equalBytes(a, b));
}
