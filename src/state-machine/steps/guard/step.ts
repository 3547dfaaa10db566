/** Fails a transaction whose guard may have the log index of a cluster that the database was moved or restored from. */

import type { QuorliteError } from '../../../util/error.ts';
import type { DatabaseState } from '../../database-state.ts';
import { arrival } from '../../history/arrival.ts';
import { ambiguousGuard } from '../../history/guards.ts';
import { type AdmittedEntry, operationOf } from '../../sessions/admission.ts';
import type { Step } from '../contract.ts';

export class GuardStep implements Step {
  rejectCommand(
    database: DatabaseState,
    entry: AdmittedEntry,
    ordinal: number,
  ): QuorliteError | undefined {
    const hasEarlierHistory = database.modules?.recordsIfAny(arrival) !== undefined;
    if (!hasEarlierHistory) return undefined;
    return ambiguousGuard(operationOf(entry, ordinal), database);
  }
}
