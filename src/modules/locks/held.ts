/** How a transaction names the lock that it needs. It stands apart from what clients load with their first lock. */
import type { ModuleOperation } from '../../wire/module-operation.ts';
import type { CallStatement } from '../../wire/operation.ts';

/** Key, token: fails with `LOCK_LOST` unless the token holds the lock. For transactions. */
export const HOLD: ModuleOperation = { code: 53, name: 'locks.hold', since: 2, role: 'write' };

/** Identifies one holder of a lock. Pass it as the `lock` option of a transaction. */
export interface HeldLock {
  /** The lock key. */
  readonly key: string;
  /** The fencing token. Each new holder of the lock receives a greater one. */
  readonly token: number;
}

/** What makes a transaction fail with `LOCK_LOST`, whose last part it is. */
export function holding({ key, token }: HeldLock): CallStatement {
  return { sql: HOLD.name, params: [key, token], call: true };
}
