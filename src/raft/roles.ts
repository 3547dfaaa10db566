/** Transitions between follower, pre-candidate, candidate and leader. */
import { assert } from '../util/assert.ts';
import { EntryKind, makeEntry, type ReplicaId, type Term } from '../wire/entry.ts';
import type { Core } from './core.ts';
import { replicasOf } from './membership.ts';
import { Progress } from './progress.ts';
import { dropForwardedReads, dropLeaderReads } from './reads.ts';

/** `leader` is 0 if unknown. Within the same term, the vote is retained (rule E3). */
export function becomeFollower(core: Core, term: Term, leader: ReplicaId): void {
  reset(core, term, leader);
  core.role = 'follower';
}

/** Clears the known leader and the votes (rule P2). The term does not change. */
export function becomePreCandidate(core: Core): void {
  assert(core.role !== 'leader', 'a leader does not campaign');
  reset(core, core.term, 0);
  core.role = 'preCandidate';
}

export function becomeCandidate(core: Core): void {
  assert(core.role !== 'leader', 'a leader does not campaign');
  reset(core, core.term + 1, 0);
  core.role = 'candidate';
  core.vote = core.id;
}

/**
 * The leader starts with an empty entry. Committing it also commits the entries of earlier terms
 * (rule E9).
 */
export function becomeLeader(core: Core): void {
  assert(core.role === 'candidate', 'only a candidate becomes leader');
  reset(core, core.term, core.id);
  core.role = 'leader';
  core.progress = new Map();
  for (const replica of replicasOf(core.membership)) trackReplica(core, replica);
  // Any unapplied entry may be an earlier leader's membership change (rule M1). Waiting for the
  // leader's own first entry also ensures that an entry of this term is committed before any change
  // (rule M2).
  core.membershipPending = core.log.last + 1;
  core.uncommittedBytes = core.log.bytesOf(core.log.commit + 1, core.log.last);
  appendEmpty(core);
}

/** Leader: starts tracking `replica`, probing from the end of the log. */
export function trackReplica(core: Core, replica: ReplicaId): Progress {
  const progress = new Progress(replica, core.log.last + 1, ++core.sessions, core.limits);
  progress.recovering = core.recoveringPeers.has(replica);
  if (replica === core.id) {
    progress.match = core.log.stable;
    progress.state = 'replicate';
  }
  progress.active = true;
  core.progress.set(replica, progress);
  return progress;
}

/** Leader: appends an empty entry, regardless of the limit on uncommitted bytes (rule R12). */
export function appendEmpty(core: Core): void {
  const entry = makeEntry(core.term, core.log.last + 1, EntryKind.empty);
  core.log.append(entry);
  core.uncommittedBytes += entry.bytes.length;
}

/** Clears the state that belongs to the previous role, leader or term. */
function reset(core: Core, term: Term, leader: ReplicaId): void {
  assert(term >= core.term, () => `the term went back from ${core.term} to ${term}`);
  if (core.role === 'leader') endLeadership(core);
  if (term !== core.term || leader !== core.leader) {
    dropForwardedReads(core);
    core.leaderSession = 0;
  }
  if (term !== core.term) {
    core.term = term;
    core.vote = 0;
    core.forcedTicks = 0;
    core.leaderSynced = 0;
  }
  core.leader = leader;
  core.votes.clear();
  core.electionElapsed = 0;
  core.heartbeatElapsed = 0;
  core.leaderLostTicks = 0;
  core.leaseReleased = false;
  core.electionTimeout = core.randomElectionTimeout();
}

function endLeadership(core: Core): void {
  dropLeaderReads(core);
  core.progress = new Map();
  core.transfer = null;
  core.leaseHolders = [];
  core.announced = 0;
  core.firstCommit = 0;
  core.uncommittedBytes = 0;
  core.snapshotRequests = [];
}
