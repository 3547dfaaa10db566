/**
 * Keeps a client's pending writes in order (feature level 6). A write names its *predecessor*: the sequence number of the
 * write that it must follow. The state machine refuses it until it has admitted that one, and the client sends it again.
 * From level 8, a write without a session can name its predecessor by idempotency key.
 */
import { type Outcome, QuorliteError } from '../util/error.ts';

export interface WriteOrder {
  /** 0 if it only skips writes. */
  readonly predecessor: number;
  /** The writes after the predecessor that a node has refused, in order. Once this one is admitted, they never run. */
  readonly skipped: readonly number[];
}

export const NONE_SKIPPED: readonly number[] = [];

/** It is in `sqliteCode`, which SQL cannot choose. */
const OUT_OF_ORDER = 'QUORLITE_OUT_OF_ORDER';

/** The refusal is not retained, so it says nothing about other attempts of the write. */
export function outOfOrder(outcome: Outcome = 'not-applied'): QuorliteError {
  return new QuorliteError('OVERLOADED', 'an earlier write of this client has not arrived', {
    sqliteCode: OUT_OF_ORDER,
    outcome,
  });
}

export function isOutOfOrder(error: QuorliteError): boolean {
  return error.sqliteCode === OUT_OF_ORDER;
}
