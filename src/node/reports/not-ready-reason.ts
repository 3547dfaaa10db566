/** Explains why a node is not ready, for `/readyz` and the log. */

import { LEVEL_FLOOR } from '../../wire/feature-level.ts';
import { lostMajorityNote } from '../members/majority.ts';
import { awaitsVote } from '../members/settled-voters.ts';
import type { Node } from '../node.ts';

/** Returns '' if the node is ready. `refusal` is the reason why a connection was refused, or ''. */
export function notReadyReason(node: Node, refusal: string): string {
  if (node.failure) return `stopped: ${node.failure.message}`;
  if (node.removedAt !== null) return 'this node was removed from the cluster';
  if (node.disk.isPaused) return node.disk.problem;
  const { replay, stateMachine, raft, diskHealth } = node.replica;
  if (diskHealth.hungError) return diskHealth.hungError.message;
  if (replay !== null) return `replaying the log: ${replay.applied} of ${replay.entries} entries`;
  const missing = node.pristine
    ? node.joining.waiting()
    : node.catchUp.missing(raft, stateMachine.applied.index);
  if (missing === '' && node.replica.isBelowFloor) return belowFloor(node);
  if (missing === '') {
    const vote = awaitsVote(node) ? 'waiting to become a voter' : '';
    return node.availability.problem || vote || (node.volatile?.waiting ?? '');
  }
  const problem = node.peering?.installer.problem;
  return [
    missing,
    lostMajorityNote(node),
    refusal && `a connection was refused: ${refusal}`,
    problem && `it ${problem}`,
  ]
    .filter(Boolean)
    .join('; ');
}

/** A leader of this release raises the level at the start of its term. An older one waits for all members. */
function belowFloor({ replica }: Node): string {
  const { raft, stateMachine } = replica;
  const what = `waiting for the feature level to rise from ${stateMachine.level} to ${LEVEL_FLOOR}`;
  if (raft.role === 'leader') return what;
  return `${what}: if this lasts, transfer the leadership to an upgraded node`;
}
