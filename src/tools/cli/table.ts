/** Renders tables for a terminal. */

import stringWidth from 'string-width';
import type { Output } from './output.ts';

const PRINTABLE_ASCII = /^[ -~]*$/;

/** A colour sequence, or a character with the marks, modifiers and joined characters after it. */
const CLUSTER =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colour sequences start with ESC
  /\u001b\[[\d;]*m|.(?:[\p{M}\p{EMod}\p{RI}\u1160-\u11ff\u{e0020}-\u{e007f}]|\u200d.?){0,32}/gsu;

const MAX_CACHED_WIDTHS = 50_000;
const clusterWidths = new Map<string, number>();

/** A title alone is a left-aligned column. */
export type TableColumn = string | { readonly title: string; readonly align: 'left' | 'right' };

export function rightAligned(...titles: string[]): TableColumn[] {
  return titles.map((title) => ({ title, align: 'right' }));
}

/** Prints a table with a bold heading. If there are no rows, prints `none` instead, if it is given. */
export function printTable(
  output: Output,
  columns: readonly TableColumn[],
  rows: readonly (readonly string[])[],
  none?: string,
): void {
  const lines = renderTable(columns, rows, (text) => output.paint('strong', text));
  for (const line of none && rows.length === 0 ? [none] : lines) output.line(line);
}

export function renderTable(
  given: readonly TableColumn[],
  rows: readonly (readonly string[])[],
  emphasis: (text: string) => string = (text) => text,
): string[] {
  const columns = given.map((one) =>
    typeof one === 'string' ? { title: one, align: undefined } : one,
  );
  const widths = columns.map((column, i) =>
    rows.reduce(
      (width, row) => Math.max(width, displayWidth(row[i] ?? '')),
      displayWidth(column.title),
    ),
  );
  function line(cells: readonly string[]): string {
    return columns
      .map((column, i) => pad(cells[i] ?? '', widths[i]!, column.align))
      .join('  ')
      .trimEnd();
  }
  return [
    emphasis(line(columns.map((column) => column.title))),
    widths.map((width) => '─'.repeat(width)).join('  '),
    ...rows.map(line),
  ];
}

/** Pads `text` to `width` terminal columns. */
export function pad(text: string, width: number, align: 'left' | 'right' = 'left'): string {
  const space = ' '.repeat(Math.max(0, width - displayWidth(text)));
  return align === 'right' ? space + text : text + space;
}

/**
 * Returns the number of terminal columns that `text` occupies. It caches the width of each cluster,
 * because `stringWidth` is slow on non-ASCII strings.
 */
export function displayWidth(text: string): number {
  if (PRINTABLE_ASCII.test(text)) return text.length;
  if (clusterWidths.size > MAX_CACHED_WIDTHS) clusterWidths.clear();
  let total = 0;
  for (const cluster of text.match(CLUSTER)!) {
    let width = clusterWidths.get(cluster);
    if (width === undefined) {
      width = cluster[0] === '\u001b' ? 0 : stringWidth(cluster);
      clusterWidths.set(cluster, width);
    }
    total += width;
  }
  return total;
}
