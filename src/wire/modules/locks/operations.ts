/** Lock operations: codes, roles and positional arguments. Omitted arguments are null. */
import type { ModuleOperation } from '../../module-operation.ts';

/**
 * Key, ttlMs, wait (whether to queue), owner, permits. Returns a row of fencing token, whether it
 * holds the lock, and ttlMs.
 */
export const ACQUIRE: ModuleOperation = {
  code: 48,
  name: 'locks.acquire',
  since: 2,
  role: 'write',
};
/** Key, token, ttlMs. Returns the same row as `ACQUIRE`. */
export const RENEW: ModuleOperation = { code: 49, name: 'locks.renew', since: 2, role: 'write' };
/** Key, token. */
export const RELEASE: ModuleOperation = {
  code: 50,
  name: 'locks.release',
  since: 2,
  role: 'write',
};
/**
 * Key, token, waitMs. Returns the same row once the token holds the lock, or after `waitMs`. If
 * `waitMs` is 0, a waiter gets `LOCK_HELD`.
 */
export const TURN: ModuleOperation = { code: 51, name: 'locks.turn', since: 2, role: 'read' };
/**
 * Prefix, after, limit. Returns a row per holder: key, token, owner, heldMs, leftMs, waiting,
 * waiters (owners, as JSON) and since.
 */
export const LIST: ModuleOperation = { code: 52, name: 'locks.list', since: 2, role: 'read' };

/** Excludes `HOLD`, which only transactions use. */
export const LOCK_OPERATIONS: readonly ModuleOperation[] = [ACQUIRE, RENEW, RELEASE, TURN, LIST];
