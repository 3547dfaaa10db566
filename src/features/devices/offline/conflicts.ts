/** Compares the rows that a write changed on the device with those that it changed in the cluster. */
import { tokensOf } from '../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ByteReader } from '../../../wire/bytes.ts';
import { Op } from '../../../wire/operation.ts';
import { encodeOutcome, readOutcome } from '../../../wire/result.ts';
import type { Write } from './outbox.ts';
import { rowCounts } from './protocol.ts';

type Outcomes = readonly [provisional: Uint8Array, outcome: Uint8Array];

interface Counts {
  readonly checksum: number;
  /** Negative where a trigger or a foreign key action makes the count incomparable. */
  readonly counts: readonly number[];
}

/** Whether a write changed rows on the device, and is known to have changed none in the cluster. */
export function changedNothing({ operation, provisional }: Write, outcome: Uint8Array): boolean {
  const read = operation[0] === Op.action ? (one: Uint8Array) => countsOf(one)?.counts : rowCounts;
  if (!read(outcome)?.every((count) => count === 0)) return false;
  return read(provisional)?.some((count) => count > 0) === true;
}

export function isUpdate({ sql }: { readonly sql: string }): boolean {
  for (const { word, depth } of tokensOf(sql))
    if (depth === 0 && /^(SELECT|INSERT|UPDATE|DELETE)$/.test(word)) return word === 'UPDATE';
  return false;
}

/** The outcome of an edit that changed nothing. As a rejected write, it keeps the user's input. */
export function lostEdit(): Uint8Array {
  const error = new QuorliteError(
    'CONFLICT',
    'the write changed no row in the cluster: its rows were deleted meanwhile, or no longer match its condition',
    { outcome: 'not-applied', retryable: false, hint: 'offer its values to the user again' },
  );
  return encodeOutcome({ ok: false, index: 0, error });
}

export function isConflict(provisional: Uint8Array, outcome: Uint8Array): boolean {
  const actual = rowCounts(outcome);
  return actual !== null && actual.join() !== rowCounts(provisional)!.join();
}

/**
 * Returns the outcomes that a transaction with the action's statements would have, so that they are compared and reported
 * like those of SQL. Returns the given ones unless both have row counts (`sharing/wire/action-counts.ts`).
 */
export function comparableOutcomes(provisional: Uint8Array, outcome: Uint8Array): Outcomes {
  const [device, cluster] = [countsOf(provisional), countsOf(outcome)];
  if (!device || !cluster) return [provisional, outcome];
  const expected = device.counts;
  let actual = cluster.counts.map((count, at) => (count < 0 ? expected[at]! : count));
  if (cluster.checksum !== device.checksum) {
    // A new definition has changed the statements, so only a call without any effect is a conflict.
    const isLost = cluster.counts.every((count) => count === 0);
    actual = expected.map((count) => (isLost ? 0 : count));
  }
  return [asTransaction(expected), asTransaction(actual)];
}

function countsOf(encoded: Uint8Array): Counts | null {
  const input = new ByteReader(encoded);
  if (!readOutcome(input).ok || input.remaining === 0) return null;
  const checksum = input.u32();
  const counts: number[] = [];
  while (input.remaining > 0) counts.push(input.uint() - 1);
  return { checksum, counts };
}

function asTransaction(counts: readonly number[]): Uint8Array {
  const results = counts.map((rowsAffected) => ({ rowsAffected, lastInsertRowid: 0 }));
  return encodeOutcome({ ok: true, index: 0, result: { type: 'statements', results } });
}
