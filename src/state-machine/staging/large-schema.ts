/**
 * A schema with more objects is edited in a thread, if there is one, because the edit cannot yield.
 */
import { SqlError } from '../../../wasm/engine.ts';
import type { CommandContext } from '../database/context.ts';

const LOOP_OBJECTS = 100;

/** Interrupts the command as if it had reached its step limit. */
export function leaveIfLarge({ mayLeave, canonical }: CommandContext, objects: number): void {
  if (mayLeave && !canonical && objects > LOOP_OBJECTS)
    throw new SqlError('steps', 9, 'SQLITE_INTERRUPT', 'editing the schema takes long');
}
