/** Registry of the modules that the state machine runs. */

import type { AnyModule } from '../state-machine/module-contract.ts';
import { cache } from './cache/state.ts';
import { changes } from './changes/state.ts';
import { counters } from './counters/state.ts';
import { locks } from './locks/state.ts';
import { restore } from './restore/state.ts';
import { tokens } from './tokens/state.ts';
import { topics } from './topics/state.ts';
import { epochs } from './volatile/state.ts';
import { webhooks } from './webhooks/state.ts';

/** The cast erases each module's record type. */
export const ACTING_MODULES: readonly AnyModule[] = [
  counters,
  cache,
  epochs,
  locks,
  topics,
  changes,
  webhooks,
  tokens,
  restore,
] as unknown as AnyModule[];
