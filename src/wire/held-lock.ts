/** The distributed lock that a write requires, and its encoding. */
import { QuorliteError } from '../util/error.ts';
import { releaseOf } from './feature-level.ts';
import { type Layout, record, TEXT, UINT } from './layout.ts';
import * as Since from './since.ts';

/** Identifies one holder of a lock. Pass it as the `lock` option of a write. */
export interface HeldLock {
  /** The lock key. */
  readonly key: string;
  /** The fencing token. Each new holder of the lock receives a greater one. */
  readonly token: number;
}

export const HELD_LOCK: Layout<HeldLock> = /* @__PURE__ */ record<HeldLock>({
  key: TEXT,
  token: UINT,
});

/** The error for a lock on a script, a migration or an interactive transaction below `Since.fencedWrites`. */
export function lockUnsupported(): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `the option lock of batch, migrate and interactive transactions needs ${releaseOf(Since.fencedWrites)} on all nodes`,
    { hint: 'nothing was applied; finish the upgrade, or use execute or txn with the lock' },
  );
}

/** A node of release 0.7 cannot decode the lock of those writes. */
export function explainLockRefusal(error: QuorliteError): QuorliteError {
  return error.message.startsWith('malformed bytes') ? lockUnsupported() : error;
}
