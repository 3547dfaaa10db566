/** From how many objects on a schema is edited in a thread, where there is one: that cannot be done in slices. */
import { SqlError } from '../../../wasm/engine.ts';
import type { CommandContext } from '../database/context.ts';

const LOOP_OBJECTS = 100;

/** Stops the command like one that runs long. */
export function leaveIfLarge({ mayLeave, canonical }: CommandContext, objects: number): void {
  if (mayLeave && !canonical && objects > LOOP_OBJECTS)
    throw new SqlError('steps', 9, 'SQLITE_INTERRUPT', 'editing the schema takes long');
}
