/** The table browser's state: the current table, sort order and result page. */

import { batch, type Signal, signal } from '@preact/signals';
import type { JsonValue } from '../../kit/values.ts';
import type { Problem, QueryResponse, TxnResponse } from '../logic/api-types.ts';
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

/** The page size. It leaves one row of the token's row limit for detecting a next page. */
export function pageRows(): number {
  return Math.max(1, rowsAllowed(PAGE_ROWS + 1) - 1);
}

export interface Page {
  readonly table: PagedTable;
  readonly order: Order;
  /** The start positions of all pages up to this one. The first is null. */
  readonly begins: readonly (Position | null)[];
  readonly rows: readonly (readonly JsonValue[])[];
  readonly keys: readonly Position[];
  /** The start of the next page, or null on the last page. */
  readonly next: Position | null;
  readonly index: number;
}

export const page: Signal<Page | null> = signal(null);
/** Whether a page is loading. */
export const isLoadingPage: Signal<boolean> = signal(false);
export const pageProblem: Signal<Problem | null> = signal(null);

let newest: AbortController | null = null;

export function openTable(table: PagedTable, order: Order): void {
  // Drop the rows of another table or filter, so that they cannot be sorted or paged.
  if (page.peek()?.table !== table) page.value = null;
  void loadPage(table, order, [null]);
}

/** Cycles through ascending, descending and key order. */
export function sortBy(column: string): void {
  const shown = page.peek();
  if (shown === null) return;
  const { table, order } = shown;
  if (order.column !== column) openTable(table, { column, descending: false });
  else if (!order.descending) openTable(table, { column, descending: true });
  else openTable(table, { column: null, descending: false });
}

/** `stay` reloads the current page. */
export function goToPage(where: 'first' | 'back' | 'next' | 'stay'): void {
  const shown = page.peek();
  if (shown === null) return;
  const { table, order, begins, next } = shown;
  if (where === 'next' && next !== null) void loadPage(table, order, [...begins, next]);
  else if (where === 'back' && begins.length > 1) void loadPage(table, order, begins.slice(0, -1));
  else if (where === 'first') void loadPage(table, order, [null]);
  else if (where === 'stay') void loadPage(table, order, begins);
}

/** Reloads the page once this node has applied the write. */
export function showWritten({ index, history }: TxnResponse): void {
  const shown = page.peek();
  if (shown === null) return;
  void loadPage(shown.table, shown.order, shown.begins, {
    consistency: 'session',
    minIndex: index,
    history,
  });
}

async function loadPage(
  table: PagedTable,
  order: Order,
  begins: readonly (Position | null)[],
  freshness: object = { consistency: 'stale' },
): Promise<void> {
  newest?.abort();
  const controller = new AbortController();
  newest = controller;
  isLoadingPage.value = true;
  const size = pageRows();
  const offset = (begins.length - 1) * size;
  const { sql, params } = pageQuery(table, order, begins.at(-1) ?? null, offset, size);
  try {
    const body = { sql, params, ...freshness };
    const result = await send<QueryResponse>('v1/query', body, { signal: controller.signal });
    const positionLength = positionColumns(table, order).length;
    const rows = result.rows.slice(0, size);
    const last = rows.at(-1);
    const more = result.rows.length > size && last !== undefined;
    batch(() => {
      page.value = {
        table,
        order,
        begins,
        rows: rows.map((row) => row.slice(positionLength)),
        keys: rows.map((row) => row.slice(positionLength - table.key.length, positionLength)),
        next: more ? last.slice(0, positionLength) : null,
        index: result.index,
      };
      pageProblem.value = null;
    });
  } catch (error) {
    if (!controller.signal.aborted) pageProblem.value = problemIn(error);
  } finally {
    if (newest === controller) isLoadingPage.value = false;
  }
}

signedIn.subscribe((yes) => {
  if (yes) return;
  newest?.abort();
  page.value = null;
  pageProblem.value = null;
});
