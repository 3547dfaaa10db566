/** Interactive transactions for the workloads that are about something else: feeds, guards and caches have to see their commits too. */
import type { Client } from '../../../client/contract.ts';
import type { InteractiveTransaction } from '../../../client/interactive/contract.ts';
import type { ErrorCode } from '../../../wire/error.ts';
import type { WorkloadContext } from '../../contract.ts';

/** Runs `body` in a transaction whose first statement writes: what it gave, and the index of the commit. */
export async function inSteps<T>(
  db: Client,
  body: (tx: InteractiveTransaction) => Promise<T>,
): Promise<{ readonly value: T; readonly index: number }> {
  const tx = await db.begin();
  try {
    const value = await body(tx);
    return { value, index: (await tx.commit()).index };
  } finally {
    await tx.rollback();
  }
}

/**
 * How such a transaction may end. A commit conflicts when it reaches the log of another leader, behind other writes, and when the
 * commit on whose pages it began is given up; a workload of feature level 1 may begin too early.
 */
export function endsOfSteps({ conditions }: WorkloadContext): ErrorCode[] {
  const ends: ErrorCode[] = ['TRANSACTION_ENDED', 'CONFLICT'];
  return conditions.firstLevel === 1 ? [...ends, 'NOT_SUPPORTED'] : ends;
}
