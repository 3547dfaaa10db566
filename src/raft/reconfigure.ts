/**
 * Membership changes: admits proposals, activates committed entries, and notifies removed replicas
 * (rules M1 to M11).
 */
import { assert } from '../util/assert.ts';
import { type Entry, EntryKind, entryPayload, type ReplicaId } from '../wire/entry.ts';
import type { Membership, MembershipEntry } from '../wire/membership.ts';
import { decodeMembershipEntry } from '../wire/membership-encoding.ts';
import { MessageType } from '../wire/message.ts';
import type { ProposeRefusal } from './contract.ts';
import type { Core } from './core.ts';
import { isJoint, membershipFault, nextMembership, replicasOf } from './membership.ts';
import { appendChange } from './membership-entries.ts';
import { confirmReads } from './reads.ts';
import { flushLeader, maybeCommit } from './replication.ts';
import { becomeFollower, trackReplica } from './roles.ts';
import { abortTransfer } from './transfer.ts';

/**
 * Maximum size of `Core.removed`. Only the lease protects against replicas removed earlier (rule
 * P3).
 */
const MAX_REMOVED = 64;

/** Proposes one change; the joint configuration that it may enter is left automatically. */
export function proposeChange(core: Core, change: MembershipEntry): Entry | ProposeRefusal {
  if (core.role !== 'leader') return 'not-leader';
  if (core.transfer !== null) return 'transferring';
  if (core.membershipPending > core.log.applied) return 'membership-busy';
  if (change.type === 'change' && isJoint(core.membership)) return 'membership-busy';
  if (membershipFault(core.membership, change) !== null) return 'invalid';
  if (!newVotersCaughtUp(core, change)) return 'not-caught-up';
  return appendChange(core, change);
}

/**
 * A new voter must be a learner that is active and at most one window behind (rules M3, M10). It
 * must also have acknowledged an entry, because a new learner starts as active and a short log fits
 * in one window.
 */
function newVotersCaughtUp(core: Core, change: MembershipEntry): boolean {
  if (change.type !== 'change') return true;
  const { log, limits } = core;
  return change.changes.every((each) => {
    if (each.type !== 'voter') return true;
    const { replica } = each.member;
    if (core.membership.voters.includes(replica)) return true;
    const progress = core.progress.get(replica);
    if (progress === undefined || !progress.active || progress.recovering) return false;
    if (progress.match < (log.compacted || 1)) return false;
    return log.bytesOf(progress.match + 1, log.last) <= limits.maxInflightBytes;
  });
}

/**
 * Activates a committed membership entry. Activation at apply time never needs a rollback (rule
 * M4).
 */
export function applyChange(core: Core, entry: Entry): Membership {
  assert(entry.kind === EntryKind.membership, 'a membership entry changes the membership');
  assert(entry.index > core.membershipIndex, 'membership entries are applied in order');
  assert(entry.index <= core.log.dispatched, 'a membership entry is applied when it is committed');
  const before = core.membership;
  const change = decodeMembershipEntry(entryPayload(entry));
  core.membership = nextMembership(before, change);
  core.membershipIndex = entry.index;
  core.setPeers();
  const gone = removedReplicas(before, core.membership);
  for (const replica of gone) rememberRemoved(core, replica, entry.index);
  for (const replica of core.peers) core.removed.delete(replica);
  if (gone.includes(core.id)) core.removedAt = entry.index;
  // This replica was added again before the effects reported its removal.
  else if (replicasOf(core.membership).includes(core.id)) core.removedAt = null;
  updateTracking(core);
  return core.membership;
}

function removedReplicas(before: Membership, after: Membership): ReplicaId[] {
  const still = new Set(replicasOf(after));
  return replicasOf(before).filter((replica) => !still.has(replica));
}

function rememberRemoved(core: Core, replica: ReplicaId, index: number): void {
  core.removed.delete(replica);
  core.removed.set(replica, index);
  if (core.removed.size <= MAX_REMOVED) return;
  for (const oldest of core.removed.keys()) {
    core.removed.delete(oldest);
    return;
  }
}

/**
 * Leader: updates the tracked replicas after a membership change, and re-evaluates everything that
 * depends on the quorum.
 */
export function updateTracking(core: Core): void {
  if (core.role !== 'leader') return;
  const named = new Set(replicasOf(core.membership));
  for (const replica of [...core.progress.keys()]) {
    if (!named.has(replica)) untrackReplica(core, replica);
  }
  for (const replica of named) {
    if (!core.progress.has(replica)) trackReplica(core, replica);
  }
  maybeCommit(core);
  confirmReads(core);
  const { transfer, membership } = core;
  if (transfer !== null && !membership.voters.includes(transfer.to)) abortTransfer(core);
  if (!core.voter) stepDown(core);
}

/** Stops replicating to a removed replica and notifies it (rule M9). */
function untrackReplica(core: Core, replica: ReplicaId): void {
  core.progress.delete(replica);
  if (replica === core.id) return;
  sendRemoved(core, replica, core.membershipIndex);
}

export function sendRemoved(core: Core, replica: ReplicaId, index: number): void {
  const notice = core.draft(MessageType.removed, replica);
  notice.index = index;
  core.send(notice);
}

/**
 * Steps down after the leader has ceased to be a voter (rule M8). It first broadcasts the commit
 * index, so that the others apply the change too, and asks a voter to campaign immediately.
 */
function stepDown(core: Core): void {
  flushLeader(core);
  const target = successor(core);
  if (target !== 0) core.send(core.draft(MessageType.timeoutNow, target));
  becomeFollower(core, core.term, 0);
}

/**
 * Picks the voter with the longest log, unless a transfer has already asked one: two candidates
 * would split the vote.
 */
function successor({ transfer, membership, progress }: Core): ReplicaId {
  if (transfer?.asked) return transfer.to;
  let best: ReplicaId = 0;
  let bestMatch = -1;
  for (const voter of membership.voters) {
    const each = progress.get(voter);
    if (each === undefined || each.recovering || each.match <= bestMatch) continue;
    best = voter;
    bestMatch = each.match;
  }
  return best;
}
