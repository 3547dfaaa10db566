/**
 * Interactive transactions for other workloads, because feeds, guards and caches must see their
 * commits too.
 */
import type { Client } from '../../../../client/contract.ts';
import type { InteractiveTransaction } from '../../../../client/interactive/contract.ts';
import type { ErrorCode } from '../../../../util/error.ts';

/**
 * Runs `body`, whose first statement must write, in a transaction. Returns its result and the
 * commit index.
 */
export async function inTransaction<T>(
  db: Client,
  body: (tx: InteractiveTransaction) => Promise<T>,
): Promise<{ readonly value: T; readonly index: number }> {
  const tx = await db.begin({ mode: 'deferred' });
  try {
    const value = await body(tx);
    return { value, index: (await tx.commit()).index };
  } finally {
    await tx.rollback();
  }
}

/**
 * The errors expected of such a transaction. A commit conflicts if it reaches another leader's log
 * after other writes, or if the commit that it built on is abandoned.
 */
export const TRANSACTION_ERRORS: readonly ErrorCode[] = ['TRANSACTION_ENDED', 'CONFLICT'];
