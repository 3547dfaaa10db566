/**
 * With up to three voters, the leader and one follower are a quorum. That saves the follower a round trip: its request
 * confirms the leader for a read (rule F1), and its own sync commits an entry that the leader has synced (rules F2 to F4).
 *
 * A follower may therefore know of a commit before the leader does. `reads.ts` and `recovery.ts` allow for that (rules
 * F5, F7).
 */
import type { LogIndex, ReplicaId } from '../wire/entry.ts';
import { MessageType } from '../wire/message.ts';
import type { Core } from './core.ts';
import type { Progress } from './progress.ts';

/**
 * Leader: whether it forms a quorum with `follower` (rule F3). The follower cannot decide that, because its membership
 * may lag. `membershipPending` also covers the leader's first entry, so rule L1 holds.
 */
export function isQuorumWith(core: Core, follower: ReplicaId): boolean {
  const { voters, outgoing } = core.membership;
  if (!core.hasShortcuts || core.membershipPending > core.log.applied) return false;
  if (outgoing.length > 0 || voters.length > 3) return false;
  return voters.includes(follower) && core.progress.get(follower)?.recovering === false;
}

/** Leader: announces how far it has synced, to a follower that waits for an uncommitted entry (rules F2, F4). */
export function announceSync(core: Core, progress: Progress): void {
  const { log } = core;
  const known = Math.max(log.commit, progress.announced);
  if (progress.awaited <= known || progress.state !== 'replicate') return;
  if (core.leaseHolders.length > 0) return;
  const index = Math.min(progress.awaited, log.stable, progress.next - 1);
  if (index <= known || !isQuorumWith(core, progress.replica)) return;
  const announcement = core.draft(MessageType.heartbeat, progress.replica);
  announcement.index = index;
  announcement.commit = Math.min(progress.match, log.commit);
  progress.announced = index;
  // The announcement replaces the commit notice. If it is lost, the next heartbeat has the commit index.
  progress.commitSent = Math.max(progress.commitSent, index);
  core.announced = Math.max(core.announced, index);
  core.send(announcement);
}

/**
 * Follower: commits what both it and the leader have synced (rule F2). An entry of the current term proves that the two
 * logs match up to it, and only such an entry commits by counting (rules R2, E9).
 */
export function commitAnnounced(core: Core): void {
  const { log } = core;
  if (core.leaderSynced <= log.commit || core.recovering || core.installing) return;
  const index = Math.min(core.leaderSynced, log.stable);
  if (log.matches(index, core.term)) log.commitTo(index);
}

/** The highest index that a follower of this leader may have committed. On other replicas, it is the commit index. */
export function commitBound(core: Core): LogIndex {
  return Math.max(core.log.commit, core.announced);
}
