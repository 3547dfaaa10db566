import type { CommitOperation } from '../../../../client/interactive/contract.ts';
import { ADD_TO_COMMIT, outsideTransaction } from '../connection.ts';

/** The operations on their way to the adapter. Prisma would serialize an object, so the query has only its key. */
const inTransit = new Map<string, CommitOperation>();
let count = 0;

/** The part of a Prisma transaction that `addToCommit` uses. */
export interface PrismaRawClient {
  /** Runs a raw statement. */
  $executeRawUnsafe(sql: string, ...values: unknown[]): PromiseLike<number>;
}

/**
 * Adds an event, a change of a cache or counter, or the check of a lock to the commit of `tx`, the argument of the callback
 * of `$transaction`. It takes effect only if the transaction commits, and is dropped if a nested transaction around it rolls
 * back. Rejects with `BAD_REQUEST` outside a transaction.
 *
 * @example
 * await addToCommit(tx, { topic: 'orders', notify: { id: 7 } });
 */
export async function addToCommit(tx: PrismaRawClient, operation: CommitOperation): Promise<void> {
  // Prisma hides this method inside a transaction.
  if (Reflect.get(tx, '$connect') !== undefined) throw outsideTransaction();
  const key = String(++count);
  inTransit.set(key, operation);
  try {
    await tx.$executeRawUnsafe(ADD_TO_COMMIT, key);
  } finally {
    inTransit.delete(key);
  }
}

/** The operation that the parameter of an `ADD_TO_COMMIT` query names. The client refuses a missing one. */
export function operationOf(key: unknown): CommitOperation {
  return inTransit.get(key as string) as CommitOperation;
}
