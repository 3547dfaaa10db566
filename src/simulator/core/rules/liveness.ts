/**
 * Liveness checks for a healed cluster of cores: all members follow one leader, and all reads
 * complete.
 */
import { isVoter } from '../../../raft/quorum.ts';
import { demand } from '../../contract.ts';
import type { CoreCluster } from '../cluster.ts';
import type { VirtualReplica } from '../replica.ts';

export function demandProgress(cluster: CoreCluster): void {
  checkConverged(cluster);
  checkReadsCompleted(cluster);
}

function leaderOf({ leaders }: CoreCluster): VirtualReplica {
  const [leader] = leaders
    .filter(({ membership, id }) => isVoter(membership, id))
    .sort((a, b) => b.raft.term - a.raft.term);
  demand(leader !== undefined, 'no leader after healing');
  return leader;
}

function checkConverged(cluster: CoreCluster): void {
  const leader = leaderOf(cluster);
  const { commit, lastIndex, membership } = leader.raft;
  demand(commit === lastIndex, () => `commit ${commit} stays behind ${lastIndex}`);
  demand(membership.outgoing.length === 0, 'the joint membership was never left');
  for (const { replica: id } of membership.members) {
    const replica = cluster.replicas.get(id)!;
    demand(replica.applied === commit, () => `${id} stays at ${replica.applied} of ${commit}`);
    demand(replica.hash === leader.hash, () => `${id} has a different state`);
    demand(!replica.recovering, () => `${id} never recovered`);
  }
}

/**
 * A read is excused only if its replica restarted, or was removed before it could serve the granted
 * read.
 */
function checkReadsCompleted({ openReads, gone }: CoreCluster): void {
  for (const [context, { replica, boot }] of openReads) {
    const dismissed =
      gone.has(replica.id) && replica.reads.some((read) => read.context === context);
    const excused = replica.boots !== boot || dismissed;
    demand(excused, () => `read ${context} at ${replica.id} never completed`);
  }
}
