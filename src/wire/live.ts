/**
 * The protocol of live and cached queries. Both are module reads, so every transport supports them.
 * The response is the query's rows preceded by one extra row, whose first value is the head.
 */
import type { Column } from './result.ts';
import type { SqlValue } from './value.ts';

/**
 * Arguments: SQL, encoded parameters, the caller's version or '', waitMs. The head is a `LiveHead`
 * as JSON.
 */
export const LIVE = 'query.live';
/**
 * Arguments: SQL, encoded parameters, the caller's version or ''. The head is the result's version,
 * or '' if it must not be cached. If it equals the caller's version, the rows are omitted.
 */
export const CACHED = 'query.cached';

export type Rows = readonly (readonly SqlValue[])[];

export interface Table {
  readonly columns: readonly Column[];
  readonly rows: Rows;
}

/** A range of consecutive rows. */
export type Run = [start: number, count: number];

/** The head of a live query's response. If `version` equals the caller's, nothing has changed. */
export interface LiveHead {
  readonly version: string;
  /**
   * The new result, as ranges in the caller's rows followed by the response's rows. If absent, the
   * response has all rows.
   */
  readonly runs?: readonly Run[];
}

/** The head needs a column even if the result has none, as with some PRAGMAs. */
const HEAD_ALONE: readonly Column[] = [{ name: '', decltype: 'head' }];

export function withHead(head: string, table?: Table): Table {
  const columns = table?.columns.length ? table.columns : HEAD_ALONE;
  return { columns, rows: [columns.map((_, i) => (i ? null : head)), ...(table?.rows ?? [])] };
}

export function splitHead({ columns, rows }: Table): Table & { readonly head: string } {
  const isAlone = columns[0]!.name === '' && columns[0]!.decltype === 'head';
  return { head: rows[0]![0] as string, columns: isAlone ? [] : columns, rows: rows.slice(1) };
}

export function runsOf(positions: readonly number[]): Run[] {
  const runs: Run[] = [];
  for (const position of positions) {
    const last = runs.at(-1);
    if (last && last[0] + last[1] === position) last[1]++;
    else runs.push([position, 1]);
  }
  return runs;
}

/** Estimates the memory of rows in bytes. */
export function memoryOf(rows: Rows): number {
  let bytes = 0;
  for (const row of rows) {
    bytes += 32;
    for (const value of row) bytes += 16 + ((value as { length?: number } | null)?.length ?? 0);
  }
  return bytes;
}
