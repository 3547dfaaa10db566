/**
 * The transcript of a transaction on its way into the log. The time that SQL sees must not decrease in commit order, so
 * a transaction that another write has overtaken gives up the times of its statements. It then conflicts if a result
 * depended on them.
 */
import {
  encodeTranscript,
  FLAG_ANY_ID,
  FLAG_ENTRY_TIME,
} from '../../state-machine/interactive/transcript.ts';
import type { Transaction } from './holder.ts';
import type { Host } from './host.ts';

/** Moves the statements that have run to the current time. They must run again. */
export function restamp({ transcript }: Transaction, wall: number): void {
  for (const statement of transcript) statement.wall = wall;
}

export interface Commit {
  readonly transaction: Transaction;
  /** Whether replicas may need more than the soft limits for it. */
  readonly isSlow: boolean;
  /** It must go straight to a trial: if it were deferred, the next writes would overtake it. */
  readonly isLong: boolean;
  /** Whether a write that its snapshot lacks may precede it in the log. */
  readonly isOvertaken: boolean;
  /** Whether its client accepts other values of `lastInsertRowid`. */
  readonly takesAnyIds: boolean;
}

export function encodeCommit(commit: Commit, replica: Host['replica']): Uint8Array {
  const { transaction, isSlow, isOvertaken, takesAnyIds } = commit;
  if (isOvertaken) restamp(transaction, replica.proposals.wall());
  const flags = isOvertaken ? FLAG_ENTRY_TIME | (takesAnyIds ? FLAG_ANY_ID : 0) : 0;
  const { seed, transcript, fence, calls } = transaction;
  return encodeTranscript(seed, transcript, isSlow, flags, fence, calls);
}

/** For a transaction that has run on another node than the leader, which decides whether it was overtaken. */
export function encodeForwarded({ transaction, isSlow, takesAnyIds }: Commit): Uint8Array {
  const { seed, transcript, fence, calls, budget } = transaction;
  const flags = takesAnyIds ? FLAG_ANY_ID : 0;
  return encodeTranscript(seed, transcript, isSlow || budget.slow, flags, fence, calls);
}
