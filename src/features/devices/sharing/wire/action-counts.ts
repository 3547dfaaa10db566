/**
 * The row counts of an uploaded action. They follow its encoded outcome:
 *
 *     u32 checksum of the action's SQL, then for each statement: uint count + 1, or 0 if it is not comparable
 *
 * Only devices of release 0.7 use the checksum.
 */

import { crc32c } from '../../../../util/crc32c.ts';
import { ByteReader, ByteWriter } from '../../../../wire/bytes.ts';
import { type OperationResult, readOutcome, writeOutcome } from '../../../../wire/result.ts';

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

/** The counts that follow an encoded outcome, if any. */
export function decodeCounts(encoded: Uint8Array): (number | null)[] | undefined {
  const input = new ByteReader(encoded);
  if (!readOutcome(input).ok || input.remaining === 0) return undefined;
  input.u32();
  const counts: (number | null)[] = [];
  while (input.remaining > 0) {
    const count = input.uint();
    counts.push(count === 0 ? null : count - 1);
  }
  return counts;
}
