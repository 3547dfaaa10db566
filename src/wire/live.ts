/**
 * What client and node say to each other about a live query and a cached one. Both are reads of the kind that modules have, so
 * whatever carries those carries them. The answer is the query's rows behind one more row, whose first value is the head.
 */
import type { Column } from './result.ts';
import type { SqlValue } from './value.ts';

/** SQL, its parameters (encoded), the version that the caller has or '', waitMs. The head is a `LiveHead` as JSON. */
export const LIVE = 'query.live';
/**
 * SQL, its parameters (encoded), the version that the caller has or ''. The head is the version of the rows, '' when they must not be
 * kept. With the caller's version no rows come.
 */
export const CACHED = 'query.cached';

/** Rows as arrays. */
export type Rows = readonly (readonly SqlValue[])[];

/** Columns with their rows. */
export interface Table {
  readonly columns: readonly Column[];
  readonly rows: Rows;
}

/** Where rows stand in a list: the position of the first, and how many follow each other from there. */
export type Run = [start: number, count: number];

/** The head of a live query's answer. With the caller's version there is no news. */
export interface LiveHead {
  readonly version: string;
  /** The result, out of the caller's rows followed by those of the answer; absent: the answer has all rows. */
  readonly runs?: readonly Run[];
}

/** The head needs a column, also where a PRAGMA has none. */
const HEAD_ALONE: readonly Column[] = [{ name: '', decltype: 'head' }];

/** An answer. */
export function withHead(head: string, table?: Table): Table {
  const columns = table?.columns.length ? table.columns : HEAD_ALONE;
  return { columns, rows: [columns.map((_, i) => (i ? null : head)), ...(table?.rows ?? [])] };
}

/** What `withHead` was given. */
export function splitHead({ columns, rows }: Table): Table & { readonly head: string } {
  const isAlone = columns[0]!.name === '' && columns[0]!.decltype === 'head';
  return { head: rows[0]![0] as string, columns: isAlone ? [] : columns, rows: rows.slice(1) };
}

/** Positions as runs. */
export function runsOf(positions: readonly number[]): Run[] {
  const runs: Run[] = [];
  for (const position of positions) {
    const last = runs.at(-1);
    if (last && last[0] + last[1] === position) last[1]++;
    else runs.push([position, 1]);
  }
  return runs;
}

/** Roughly the memory that rows take, bytes. */
export function memoryOf(rows: Rows): number {
  let bytes = 0;
  for (const row of rows) {
    bytes += 32;
    for (const value of row) bytes += 16 + ((value as { length?: number } | null)?.length ?? 0);
  }
  return bytes;
}
