/** The dependencies that module reads, live queries and cached queries share. */
import type { Platform } from '../../platform/contract.ts';
import type { ReadableState } from '../../state-machine/contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import { type DatabaseId, isDatabaseGone } from '../../wire/databases.ts';
import type { DatabaseWatchers } from '../database-watchers.ts';
import type { ReadGate } from '../reads/read-gate.ts';

/** Supplied by a node or an observer. */
export interface QueryDeps {
  readonly gate: Pick<ReadGate, 'whenFresh' | 'query' | 'lagNow' | 'deps' | 'live'>;
  readonly watchers: DatabaseWatchers;
  readonly platform: Platform;
  /** Throws `NOT_FOUND` for a deleted database. */
  stateMachine(database?: DatabaseId): ReadableState;
}

/** Null if the database was deleted. */
export function stateIfExists(
  stateMachine: QueryDeps['stateMachine'],
  database: DatabaseId | undefined,
): ReadableState | null {
  try {
    return stateMachine(database);
  } catch (error) {
    if (isDatabaseGone(error as QuorliteError)) return null;
    throw error;
  }
}
