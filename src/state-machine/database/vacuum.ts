/**
 * Runs VACUUM. It is the only command that runs outside a transaction, and it is alone in its
 * entry.
 */

import type { Budget } from '../../../wasm/engine.ts';
import { PAGE_SIZE, type PageStore } from '../../../wasm/page-store.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { CommandOutcome, OperationResult } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import type { AdmittedEntry } from '../sessions/admission.ts';
import { deferred } from '../sessions/deferral.ts';
import { runToCompletion, type Sliced } from '../time-slicing.ts';
import { withDoubleQuotes } from './double-quotes.ts';
import type { EntryTransaction } from './entry-transaction.ts';
import { ApplyThreadRequired, isCrash, isLimit, publicError } from './errors.ts';
import type { CommandContext } from './executor.ts';

/**
 * Unless the writer spills, VACUUM holds two copies in engine memory: the new database and the
 * journal of the old one.
 */
const COPIES = 2;
/** A database with more pages is vacuumed and optimized in a thread, if there is one. */
export const VACUUM_PAGES = 256;
/** From feature level 3 on, the VACUUM of a database with more pages is deferred without an attempt. */
const ORDINARY_VACUUM_PAGES = 2048;

/** The entry, and the steps that VACUUM shares with other commands (`database.ts`). */
export interface VacuumJob {
  readonly admission: AdmittedEntry;
  readonly context: CommandContext;
  readonly transaction: EntryTransaction;
  readonly store: PageStore;
  /** Whether it may return as a long command. */
  readonly mayDefer: boolean;
  budget(canonical: boolean): Budget;
  run(): Sliced<OperationResult>;
  endCommand(): void;
  /** The result of a final attempt that threw `error`. */
  failureOf(error: unknown): QuorliteError;
}

/** Writes the entry's outcome. Returns false if VACUUM was deferred without an attempt. */
export function runVacuum(job: VacuumJob): boolean {
  const { admission, store } = job;
  const { index, mayOffload } = job.context;
  if (job.mayDefer && store.pageCount > ORDINARY_VACUUM_PAGES) {
    const limit = new QuorliteError('TRANSACTION_TOO_LARGE', 'VACUUM is a long write');
    admission.outcomes[0] = { ok: false, index, error: deferred(limit) };
    return false;
  }
  if (mayOffload && store.pageCount > VACUUM_PAGES) throw new ApplyThreadRequired();
  admission.outcomes[0] = vacuum(job);
  return true;
}

/** The memory check uses the page count, so that every replica decides the same. */
function vacuum(job: VacuumJob): CommandOutcome {
  const { store } = job;
  const { index, settings } = job.context;
  // The writer of a long command spills, so any size fits.
  const spills = job.admission.long !== null;
  const bytes = store.pageCount * PAGE_SIZE * COPIES;
  if (spills || bytes <= settings.hardMemoryBytes) return attempts(job);
  const error = new QuorliteError(
    'TRANSACTION_TOO_LARGE',
    `VACUUM of ${store.pageCount} pages needs ${bytes} bytes of memory`,
    { hint: 'raise the cluster setting hardMemoryBytes' },
  );
  return { ok: false, index, error };
}

function attempts(job: VacuumJob): CommandOutcome {
  const { transaction, store } = job;
  const { index } = job.context;
  const { epoch } = store;
  for (let canonical = false; ;) {
    try {
      return { ok: true, index, result: attempt(job, canonical) };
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

function attempt(job: VacuumJob, canonical: boolean): OperationResult {
  const { admission, context, transaction } = job;
  const { writer, host } = transaction;
  host.entropy.start(0);
  const isLong = admission.long !== null;
  // VACUUM copies rows without evaluating expressions, so its steps and pages bound its time.
  const budget = { ...job.budget(canonical || isLong), fuel: undefined };
  writer.beginCommand(isLong ? budget : { ...budget, memoryBytes: Infinity });
  try {
    const copy = (): OperationResult => runToCompletion(job.run());
    const run = (): OperationResult =>
      context.level >= Since.storedDoubleQuotes ? withDoubleQuotes(writer, copy) : copy();
    return context.level >= Since.vacuumKeepsRowids ? writer.keepingRowids(run) : run();
  } catch (error) {
    // The first attempt of a long command is already canonical.
    throw isLimit(error) && (canonical || isLong) ? job.failureOf(error) : error;
  } finally {
    job.endCommand();
  }
}

function done(index: LogIndex): CommandOutcome {
  const result = { rowsAffected: 0, lastInsertRowid: 0 };
  return { ok: true, index, result: { type: 'statement', result } };
}
