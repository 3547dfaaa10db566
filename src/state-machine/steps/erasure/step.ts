/** Drops what the state machine retains of a database's deleted data, when an entry requests an erasure (decision 0063). */

import type { DatabaseId } from '../../../wire/databases.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { DatabaseState } from '../../database-state.ts';
import type { AdmittedEntry } from '../../sessions/admission.ts';
import type { Sliced } from '../../time-slicing.ts';
import type { Step, StepHost } from '../contract.ts';
import { erasures } from './state.ts';

export class ErasureStep implements Step {
  /** The index of the last erasure in any database, or 0. */
  lastIndex: LogIndex = 0;
  readonly #host: StepHost;

  constructor(host: StepHost) {
    this.#host = host;
    for (const database of host.catalog.all())
      this.lastIndex = Math.max(this.lastIndex, erasedAt(database));
  }

  afterCommands(
    database: DatabaseState,
    entry: AdmittedEntry,
    index: LogIndex,
  ): Sliced<void> | undefined {
    const isRequested = entry.calls > 0 && erasedAt(database) === index;
    return isRequested ? this.#erase(database, index) : undefined;
  }

  *#erase(database: DatabaseState, index: LogIndex): Sliced<void> {
    const { catalog, cluster, slicer } = this.#host;
    // Below feature level 5, the deletion of a database has left its results, so those are erased too.
    function isErased(id: DatabaseId): boolean {
      const owner = catalog.get(id);
      return owner === database || owner === undefined;
    }
    yield* slicer.steps(cluster.eraseResults(isErased));
    // Schema changes below feature level 5 have left marks.
    database.tables.prune();
    // An internal change feed has no listener who would miss the deleted rows.
    const hasInternalFeed = database.capture && database.settings.current.changeMs === 0;
    if (hasInternalFeed) database.openModules().restartFeed();
    this.lastIndex = index;
  }
}

function erasedAt({ modules }: DatabaseState): LogIndex {
  return modules?.recordsIfAny(erasures)?.get('') ?? 0;
}
