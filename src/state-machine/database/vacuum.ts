/**
 * Runs VACUUM. It is the only command that runs outside a transaction, and it is alone in its
 * entry.
 */
import { PAGE_SIZE, type PageStore } from '../../../wasm/page-store.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { CommandOutcome, OperationResult } from '../../wire/result.ts';
import type { EntryTransaction } from './entry-transaction.ts';
import { isCrash, isLimit, publicError } from './errors.ts';

/**
 * Unless the writer spills, VACUUM holds two copies in engine memory: the new database and the
 * journal of the old one.
 */
const COPIES = 2;

export interface VacuumJob {
  readonly transaction: EntryTransaction;
  readonly store: PageStore;
  readonly index: LogIndex;
  /** Limit on engine memory. */
  readonly memoryBytes: number;
  /** Whether the transaction's writer spills, so that any size fits. */
  readonly spills?: boolean | undefined;
  readonly attempt: (canonical: boolean) => OperationResult;
}

/** The memory check uses the page count, so that every replica decides the same. */
export function vacuum(job: VacuumJob): CommandOutcome {
  const { store, index, memoryBytes } = job;
  const bytes = store.pageCount * PAGE_SIZE * COPIES;
  if (job.spills || bytes <= memoryBytes) return attempts(job);
  const error = new QuorliteError(
    'TRANSACTION_TOO_LARGE',
    `VACUUM of ${store.pageCount} pages needs ${bytes} bytes of memory`,
    { hint: 'raise the cluster setting hardMemoryBytes' },
  );
  return { ok: false, index, error };
}

function attempts({ transaction, store, index, attempt }: VacuumJob): CommandOutcome {
  const { epoch } = store;
  for (let canonical = false; ; ) {
    try {
      return { ok: true, index, result: attempt(canonical) };
    } catch (error) {
      if (isCrash(error)) {
        if (store.epoch === epoch) transaction.crashed(error);
        transaction.dropInstance();
        // A crash after the commit point looks like a failure, but the store's epoch has advanced.
        if (store.epoch !== epoch) return done(index);
      } else if (isLimit(error) && !canonical) {
        transaction.stats.canonicalRuns++;
        canonical = true;
        transaction.dropInstance();
      } else {
        transaction.rollback();
        return { ok: false, index, error: publicError(error) };
      }
    }
  }
}

function done(index: LogIndex): CommandOutcome {
  const result = { rowsAffected: 0, lastInsertRowid: 0 };
  return { ok: true, index, result: { type: 'statement', result } };
}
