/**
 * Moves a database between clusters (decision 0064). `operations.ts` changes its record in the catalog, `reads.ts` serves
 * its data on the source, and `receive.ts` stores that data on the target.
 */

import type { IdempotencyKey } from '../../../wire/command.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { isMoveRead } from '../../../wire/modules/moves.ts';
import type { DatabaseState } from '../../database-state.ts';
import { movedKeys } from '../../history/arrival.ts';
import { rowsResult } from '../../modules/contract.ts';
import { andThen } from '../../modules/key-paging.ts';
import { type AdmittedEntry, isCatalogChange } from '../../sessions/admission.ts';
import { refuseMovedRetry } from '../../sessions/deleted-keys.ts';
import type { Sliced } from '../../time-slicing.ts';
import type { Step, StepHost, StepRead } from '../contract.ts';
import { forgetFinishedRuns, RECORDS_COLUMNS, readForMove } from './reads.ts';
import { receive } from './receive.ts';

export class MoveStep implements Step {
  readonly #host: StepHost;

  constructor(host: StepHost) {
    this.#host = host;
  }

  /** Refuses the retry of a write that an earlier cluster may have applied. */
  checkKey(database: DatabaseState, key: IdempotencyKey): void {
    const moved = database.modules?.recordsIfAny(movedKeys);
    if (moved !== undefined) refuseMovedRetry(key, moved, this.#host.cluster.elapsed);
  }

  afterCommands(
    _main: DatabaseState,
    entry: AdmittedEntry,
    index: LogIndex,
  ): Sliced<void> | undefined {
    return isCatalogChange(entry) ? this.#advance(entry, index) : undefined;
  }

  *#advance(entry: AdmittedEntry, index: LogIndex): Sliced<void> {
    yield* receive(this.#host, entry, index);
    forgetFinishedRuns(this.#host);
  }

  read(name: string, args: unknown): StepRead | undefined {
    if (!isMoveRead(name)) return undefined;
    const { index } = this.#host;
    const read = readForMove(this.#host, name, args);
    if (Array.isArray(read)) return { columns: numberedColumns(read.length), rows: [read], index };
    const columns = numberedColumns(RECORDS_COLUMNS);
    const scan = andThen(read, (row) => rowsResult(columns, [row]));
    return { columns, rows: [], index, scan };
  }
}

function numberedColumns(length: number): StepRead['columns'] {
  return Array.from({ length }, (_, at) => ({ name: `${at}`, decltype: null }));
}
