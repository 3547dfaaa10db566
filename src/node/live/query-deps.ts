/** The dependencies that module reads, live queries and cached queries share. */
import type { Platform } from '../../platform/contract.ts';
import type { ReadableState } from '../../state-machine/contract.ts';
import type { ReadGate } from '../reads/read-gate.ts';
import type { Watchers } from '../watchers.ts';

/** Supplied by a node or an observer. */
export interface QueryDeps {
  readonly gate: Pick<ReadGate, 'whenFresh' | 'query' | 'lagNow' | 'deps' | 'live'>;
  /** Notified after each applied entry. */
  readonly watchers: Watchers;
  readonly platform: Platform;
  stateMachine(): ReadableState;
}
