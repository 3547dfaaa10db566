/** What reads of modules, live queries and cached ones need of the node or observer around them. */
import type { Platform } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { ReadGate } from '../reads/read-gate.ts';
import type { Watchers } from '../watchers.ts';

/** See the file's comment. */
export interface QueryHost {
  readonly gate: Pick<ReadGate, 'whenFresh' | 'query' | 'lagNow' | 'host' | 'live'>;
  /** Told whenever an entry was applied. */
  readonly watchers: Watchers;
  readonly platform: Platform;
  stateMachine(): StateMachine;
}
