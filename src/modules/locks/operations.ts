/** Which operations locks have, with their codes, roles and arguments. Those left out are null. */
import type { ModuleOperation } from '../../wire/module-operation.ts';

/** Key, ttlMs, wait (whether to queue up), owner, permits: a row of the token, whether it holds the lock, and ttlMs. */
export const ACQUIRE: ModuleOperation = {
  code: 48,
  name: 'locks.acquire',
  since: 2,
  role: 'write',
};
/** Key, token, ttlMs: the same row. */
export const RENEW: ModuleOperation = { code: 49, name: 'locks.renew', since: 2, role: 'write' };
/** Key, token. */
export const RELEASE: ModuleOperation = {
  code: 50,
  name: 'locks.release',
  since: 2,
  role: 'write',
};
/** Key, token, waitMs: the same row as soon as the token holds the lock, or after `waitMs`; when that is 0, `LOCK_HELD` instead. */
export const TURN: ModuleOperation = { code: 51, name: 'locks.turn', since: 2, role: 'read' };
/** Prefix, after, limit: a row of key, token, owner, heldMs, leftMs, waiting, waiters (owners, as JSON) and since for each holder. */
export const LIST: ModuleOperation = { code: 52, name: 'locks.list', since: 2, role: 'read' };

/** All but the one of transactions, `HOLD`. */
export const LOCK_OPERATIONS: readonly ModuleOperation[] = [ACQUIRE, RENEW, RELEASE, TURN, LIST];
