import { CompiledQuery, type Kysely } from 'kysely';
import type { CommitOperation } from '../../../../client/interactive/contract.ts';
import { ADD_TO_COMMIT } from '../connection.ts';

/**
 * Adds an event, a change of a cache or counter, or the check of a lock to the commit of `trx`. It takes effect only if
 * the transaction commits, and is dropped by a rollback to an earlier savepoint. Rejects with `BAD_REQUEST` outside a
 * transaction.
 *
 * @example
 * await addToCommit(trx, { topic: 'orders', notify: { id: 7 } });
 */
export async function addToCommit(
  trx: Pick<Kysely<unknown>, 'executeQuery'>,
  operation: CommitOperation,
): Promise<void> {
  await trx.executeQuery(CompiledQuery.raw(ADD_TO_COMMIT, [operation]));
}
