/**
 * Detects errors that a node must not return before it has caught up. The feature level and
 * `entryBytes` come from the log, so a restarted node knows only the values of its last checkpoint.
 */
import type { QuorliteError } from '../../util/error.ts';
import type { Node } from '../node.ts';

const BY_STATE: readonly string[] = ['NOT_SUPPORTED', 'SQL_NOT_ALLOWED', 'ENTRY_TOO_LARGE'];

/** Whether the rejected request might be accepted once the node has caught up. */
export function isPremature(node: Node, { code }: QuorliteError): boolean {
  return BY_STATE.includes(code) && isCatchingUp(node);
}

export function isCatchingUp({ replica, catchUp }: Node): boolean {
  const { raft, stateMachine } = replica;
  const { index, term } = stateMachine.applied;
  return replica.isBelowFloor || term !== raft.term || catchUp.missing(raft, index) !== '';
}
