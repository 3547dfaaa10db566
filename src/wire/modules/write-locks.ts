/** The operations with which a leader records the write locks of drop-in drivers, so that the next leader restores them. */
import type { ModuleOperation } from '../module-operation.ts';
import * as Since from '../since.ts';

/** Database id, holder id, ticket, and 1 if the lock is exclusive. It replaces the database's record. */
export const RECORD_LOCK: ModuleOperation = {
  code: 104,
  name: 'writeLocks.record',
  since: Since.durableWriteLocks,
  role: 'admin',
};
/** Database id, holder id. It leaves the record of another holder alone. */
export const FORGET_LOCK: ModuleOperation = {
  code: 105,
  name: 'writeLocks.forget',
  since: Since.durableWriteLocks,
  role: 'admin',
};

export const WRITE_LOCK_OPERATIONS: readonly ModuleOperation[] = [RECORD_LOCK, FORGET_LOCK];
