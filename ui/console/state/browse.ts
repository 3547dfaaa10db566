/** Which page of which table the table browser shows, and how many rows a page has. */

import { batch, type Signal, signal } from '@preact/signals';
import type { JsonValue } from '../../kit/values.ts';
import type { Problem, QueryAnswer, TxnAnswer } from '../logic/api-types.ts';
import {
  type Order,
  type PagedTable,
  type Position,
  pageQuery,
  positionColumns,
} from '../logic/keyset.ts';
import { rowsAllowed } from './rights.ts';
import { problemIn, send, signedIn } from './session.ts';

const PAGE_ROWS = 100;

/** Rows of a page: one more is asked for, within the token's limit. */
export function pageRows(): number {
  return Math.max(1, rowsAllowed(PAGE_ROWS + 1) - 1);
}

/** A page of a table. */
export interface Page {
  readonly table: PagedTable;
  readonly order: Order;
  /** Where this page and those before it begin; the first one at null. */
  readonly begins: readonly (Position | null)[];
  readonly rows: readonly (readonly JsonValue[])[];
  /** The key of each row. */
  readonly keys: readonly Position[];
  /** Where the next page begins; null when this is the last one. */
  readonly next: Position | null;
  readonly index: number;
}

/** What is shown; null before the first page. */
export const page: Signal<Page | null> = signal(null);
/** Whether another one is on its way. */
export const turning: Signal<boolean> = signal(false);
/** Why it did not come. */
export const pageProblem: Signal<Problem | null> = signal(null);

let newest: AbortController | null = null;

/** Shows the first page of a table. */
export function openTable(table: PagedTable, order: Order): void {
  // Rows of another filter must not be sorted or paged on.
  if (page.peek()?.table !== table) page.value = null;
  void turn(table, order, [null]);
}

/** Sorts by a column, the other way when it is sorted by that one; back to the key after both. */
export function sortBy(column: string): void {
  const shown = page.peek();
  if (shown === null) return;
  const { table, order } = shown;
  if (order.column !== column) openTable(table, { column, descending: false });
  else if (!order.descending) openTable(table, { column, descending: true });
  else openTable(table, { column: null, descending: false });
}

/** Turns the page: forward, back, or to the beginning; `stay` reads it again. */
export function turnTo(where: 'first' | 'back' | 'next' | 'stay'): void {
  const shown = page.peek();
  if (shown === null) return;
  const { table, order, begins, next } = shown;
  if (where === 'next' && next !== null) void turn(table, order, [...begins, next]);
  else if (where === 'back' && begins.length > 1) void turn(table, order, begins.slice(0, -1));
  else if (where === 'first') void turn(table, order, [null]);
  else if (where === 'stay') void turn(table, order, begins);
}

/** Reads the page again, once this node has applied a write. */
export function showWritten({ index, history }: TxnAnswer): void {
  const shown = page.peek();
  if (shown === null) return;
  void turn(shown.table, shown.order, shown.begins, {
    consistency: 'session',
    minIndex: index,
    history,
  });
}

async function turn(
  table: PagedTable,
  order: Order,
  begins: readonly (Position | null)[],
  freshness: object = { consistency: 'stale' },
): Promise<void> {
  newest?.abort();
  const controller = new AbortController();
  newest = controller;
  turning.value = true;
  const size = pageRows();
  const offset = (begins.length - 1) * size;
  const { sql, params } = pageQuery(table, order, begins.at(-1) ?? null, offset, size);
  try {
    const body = { sql, params, ...freshness };
    const answer = await send<QueryAnswer>('v1/query', body, { signal: controller.signal });
    const places = positionColumns(table, order).length;
    const rows = answer.rows.slice(0, size);
    const last = rows.at(-1);
    const more = answer.rows.length > size && last !== undefined;
    batch(() => {
      page.value = {
        table,
        order,
        begins,
        rows: rows.map((row) => row.slice(places)),
        keys: rows.map((row) => row.slice(places - table.key.length, places)),
        next: more ? last.slice(0, places) : null,
        index: answer.index,
      };
      pageProblem.value = null;
    });
  } catch (error) {
    if (!controller.signal.aborted) pageProblem.value = problemIn(error);
  } finally {
    if (newest === controller) turning.value = false;
  }
}

signedIn.subscribe((yes) => {
  if (yes) return;
  newest?.abort();
  page.value = null;
  pageProblem.value = null;
});
