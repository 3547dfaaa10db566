/**
 * Which refusals a node that has just started must not give yet. The feature level and `entryBytes` stand in the log: until that is
 * applied, the node knows those of its last checkpoint.
 */
import type { QuorliteError } from '../../wire/error.ts';
import type { NodeInside } from '../inside.ts';

const BY_STATE: readonly string[] = ['NOT_SUPPORTED', 'SQL_NOT_ALLOWED', 'ENTRY_TOO_LARGE'];

/** Whether what was refused with `error` may be taken once the node has caught up. */
export function isPremature({ replica, arrival }: NodeInside, { code }: QuorliteError): boolean {
  if (!BY_STATE.includes(code)) return false;
  const { raft, stateMachine } = replica;
  const { index, term } = stateMachine.applied;
  return term !== raft.term || arrival.missing(raft, index) !== '';
}
