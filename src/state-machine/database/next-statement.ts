/**
 * Finds statement boundaries in a script, in slices. Statements and the gaps between them may be
 * megabytes long.
 */

import type { Sliced, TimeSlicer } from '../time-slicing.ts';
import { findEndOfStatement, skipBlank } from './sql-text.ts';

/** Characters scanned between two clock checks. */
const SCAN_SLICE = 100_000;

/** The start of the first statement at or after `from`. */
export function* beginOfNext(
  { slicer }: { readonly slicer: TimeSlicer },
  sql: string,
  from: number,
): Sliced<number> {
  for (let at = from; ;) {
    const until = at + SCAN_SLICE;
    at = skipBlank(sql, at, true, Math.min(until, sql.length));
    if (at < until) return at;
    if (slicer.due()) yield;
  }
}

/** The end of the statement at `from`. */
export function* endOfNext(
  { slicer }: { readonly slicer: TimeSlicer },
  sql: string,
  from: number,
): Sliced<number> {
  const scan = findEndOfStatement(sql, from, SCAN_SLICE);
  for (;;) {
    const step = scan.next();
    if (step.done) return step.value;
    if (slicer.due()) yield;
  }
}
