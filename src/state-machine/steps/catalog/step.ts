/** Creates, forks, reconfigures and deletes databases, after an entry has changed their records in the catalog. */

import type { LogIndex } from '../../../wire/entry.ts';
import type { DatabaseState } from '../../database-state.ts';
import { type AdmittedEntry, isCatalogChange } from '../../sessions/admission.ts';
import type { Sliced } from '../../time-slicing.ts';
import type { Step, StepHost } from '../contract.ts';

export class CatalogStep implements Step {
  readonly #host: StepHost;

  constructor(host: StepHost) {
    this.#host = host;
  }

  afterCommands(
    _main: DatabaseState,
    entry: AdmittedEntry,
    index: LogIndex,
  ): Sliced<void> | undefined {
    return isCatalogChange(entry) ? this.#update(index) : undefined;
  }

  *#update(index: LogIndex): Sliced<void> {
    const changed = yield* this.#host.catalog.update(index);
    for (const database of changed) this.#host.configure(database, index);
  }
}
