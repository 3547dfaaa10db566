/**
 * Restores a backup into a running cluster (decision 0033). While a database has a pause (`state.ts`), this step refuses
 * its writes, and passes its entries to `staging.ts`.
 */

import type { QuorliteError } from '../../../util/error.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { runsSql } from '../../../wire/operation.ts';
import type { DatabaseState } from '../../database-state.ts';
import { cache } from '../../modules/cache/state.ts';
import { sectionOfOperation } from '../../modules/dispatch.ts';
import type { AdmittedEntry } from '../../sessions/admission.ts';
import type { Sliced } from '../../time-slicing.ts';
import type { Step, StepHost } from '../contract.ts';
import { isRestored, Staging } from './staging.ts';
import { type Pause, restore, writesPause } from './state.ts';

export class RestoreStep implements Step {
  readonly #host: StepHost;

  constructor(host: StepHost) {
    this.#host = host;
  }

  refuseOperation(database: DatabaseState, code: number): QuorliteError | undefined {
    if (pauseOf(database) === undefined) return undefined;
    const changesRestoredData =
      runsSql(code, database.settings.level) || isRestored(sectionOfOperation(code));
    return changesRestoredData ? writesPause() : undefined;
  }

  afterCommands(
    database: DatabaseState,
    entry: AdmittedEntry,
    index: LogIndex,
  ): Sliced<void> | undefined {
    if (pauseOf(database) === undefined) return undefined;
    return this.#advance(database, entry, index);
  }

  /** Drops the staged pages if the pause has expired. */
  beforeConfigure(database: DatabaseState, index: LogIndex): Sliced<void> | undefined {
    if (pauseOf(database) === undefined) return undefined;
    return this.#advance(database, null, index);
  }

  pageCount(database: DatabaseState): number | undefined {
    const pages = pauseOf(database)?.pages;
    // A new pause has no count until `Staging` has seen it.
    return pages === 0 ? undefined : pages;
  }

  *#advance(database: DatabaseState, entry: AdmittedEntry | null, index: LogIndex): Sliced<void> {
    // A trial and a staged page commit also write after the database's last page.
    database.discardTrial();
    yield* database.dropStagedPages();

    const { sql, reads, store } = database;
    const { engine, slicer, checkpoints } = this.#host;
    const deps = { database: sql, reads, checkpoints, engine, slicer, store };
    const modules = database.openModules();
    const caches = modules.recordsOf(cache);
    const staging = new Staging(deps, (module) => modules.recordsOf(module), caches, index);
    yield* staging.apply(entry);
    modules.settle(true);
  }
}

/** The restore in progress, including this entry's changes to it. */
function pauseOf({ modules }: DatabaseState): Pause | undefined {
  return modules?.recordsIfAny(restore)?.get('');
}
