/** Fencing of writes: the operation that checks a lock in the log entry of the write. */
import { badRequest } from '../../../util/error.ts';
import { MAIN } from '../../databases.ts';
import type { HeldLock } from '../../held-lock.ts';
import type { ModuleOperation } from '../../module-operation.ts';
import type { CallStatement } from '../../operation.ts';

/** Arguments: key and fencing token. Fails with `LOCK_LOST` unless that token holds the lock. */
export const HOLD: ModuleOperation = { code: 53, name: 'locks.hold', since: 2, role: 'write' };

export function fencingStatement({ key, token }: HeldLock): CallStatement {
  return { sql: HOLD.name, params: [key, token], call: true };
}

/**
 * Validates the option `lock`, and returns only its key and token. Each database counts its own fencing tokens, so the token
 * of a `Lock` could match a holder in another one.
 */
export function checkLock(
  lock: HeldLock | undefined,
  database: string = MAIN,
): HeldLock | undefined {
  if (lock === undefined) return undefined;
  if (typeof lock?.key !== 'string' || !Number.isSafeInteger(lock.token) || lock.token < 1)
    throw badRequest('lock must be the result of await db.lock(), or { key, token }');
  const { signal, database: own = MAIN } = lock as { signal?: unknown; database?: string };
  // A plain key and token do not show their database.
  if (signal === undefined || own === database) return { key: lock.key, token: lock.token };
  throw badRequest(
    `the lock belongs to the database "${own}", but the transaction to "${database}"`,
    'nothing was applied; acquire the lock with the client that runs the transaction',
  );
}
