/** The voters that a node reports to operators, who decide from them which node may stop next (rule M16). */
import type { ReplicaId } from '../../wire/entry.ts';
import type { Node } from '../node.ts';

/** A replica gains or loses its vote here only when that change is complete. */
export function settledVoters({ replica, openedMembership }: Node): readonly ReplicaId[] {
  const { voters, outgoing } = replica.raft.membership;
  if (outgoing.length > 0) return outgoing;
  const before = openedMembership?.votersBeforeChange;
  return before ? voters.filter((voter) => before.includes(voter)) : voters;
}

/** Whether this node is a member that is meant to vote, and does not yet. One that an operator demoted is not. */
export function awaitsVote(node: Node): boolean {
  const { options, replica, self } = node;
  if (options.role !== 'voter' || settledVoters(node).includes(self)) return false;
  return replica.raft.membership.barred?.includes(options.node) !== true;
}
