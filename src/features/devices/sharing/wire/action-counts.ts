/**
 * The row counts of an uploaded action. They follow its encoded outcome:
 *
 *     u32 checksum of the action's SQL, then for each statement: uint count + 1, or 0 if it is not comparable
 */

import { crc32c } from '../../../../util/crc32c.ts';
import { ByteWriter } from '../../../../wire/bytes.ts';
import { type OperationResult, writeOutcome } from '../../../../wire/result.ts';

export type RowCount = readonly [sql: string, count: number | null];

/** The encoded outcome of an applied action. Without counts, nothing follows it. */
export function encodeCounted(result: OperationResult, counted: readonly RowCount[]): Uint8Array {
  const out = new ByteWriter(64);
  writeOutcome(out, { ok: true, index: 0, result });
  if (counted.length > 0)
    out.u32(crc32c(new TextEncoder().encode(counted.map(([sql]) => sql).join())));
  for (const [, count] of counted) out.uint((count ?? -1) + 1);
  return out.take();
}
