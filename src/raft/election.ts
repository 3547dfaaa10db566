/** Elections: pre-vote, vote and the leader lease (rules E1 to E10, P1 to P5). */
import type { ReplicaId } from '../wire/entry.ts';
import { type Message, MessageType } from '../wire/message.ts';
import type { Core } from './core.ts';
import type { Draft } from './draft.ts';
import { isVoter, voteResult } from './quorum.ts';
import { dropForwardedReads, expireForwardedReads } from './reads.ts';
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.ts';

/** Handles a tick on a follower or candidate. */
export function tickElection(core: Core): void {
  expireForwardedReads(core);
  core.electionElapsed++;
  if (core.forcedTicks > 0) core.forcedTicks--;
  const hinted = core.leaderLostTicks > 0 && --core.leaderLostTicks === 0;
  if (!hinted && core.electionElapsed < core.campaignTicks) return;
  // The timer keeps running if no campaign starts. Resetting it would renew the leader's lease.
  campaign(core);
}

/** Starts a pre-vote, unless this replica is the leader (rule E7) or may not campaign now. */
export function campaign(core: Core): void {
  if (core.role === 'leader' || !mayCampaign(core)) return;
  // A released lease applies to one campaign only. By the next one, peers may follow a new leader.
  const released = core.leaseReleased && core.role === 'follower';
  becomePreCandidate(core);
  core.leaseReleased = released;
  core.votes.set(core.id, true);
  requestVotes(core, MessageType.preVote, released);
  tallyVotes(core);
}

/**
 * Campaigns at the leader's request, without a pre-vote and overriding its lease (rules P3, T5).
 */
export function campaignForced(core: Core): void {
  if (core.role === 'leader') return;
  if (mayCampaign(core)) startElection(core, true);
  else core.forcedTicks = core.limits.electionTicks;
}

/** Continues a campaign that waited for a membership entry to be applied (rule M10). */
export function resumeCampaign(core: Core): void {
  if (core.role === 'preCandidate' || core.role === 'candidate') tallyVotes(core);
  else if (core.forcedTicks > 0 && core.role === 'follower' && mayCampaign(core)) {
    startElection(core, true);
  }
}

/** Whether this replica may campaign now (rule E6). */
function mayCampaign(core: Core): boolean {
  if (!core.voter || core.recovering || core.storageStalled || core.installing) return false;
  return !isMembershipDue(core);
}

/** Whether a membership entry is committed but not yet applied. */
function isMembershipDue({ log }: Core): boolean {
  return log.holdsMembership(log.applied + 1, log.commit);
}

/**
 * Starts a new term. The replica's own vote and its requests wait until term, vote and log are
 * durable (rule E1).
 */
function startElection(core: Core, forced: boolean): void {
  becomeCandidate(core);
  const own = core.draft(MessageType.voteReply, core.id);
  core.sendDurable(own);
  requestVotes(core, MessageType.vote, forced);
}

function requestVotes(
  core: Core,
  type: typeof MessageType.preVote | typeof MessageType.vote,
  forced: boolean,
): void {
  for (const peer of core.peers) {
    if (!isVoter(core.membership, peer)) continue;
    const request = core.draft(type, peer);
    request.index = core.log.last;
    request.logTerm = core.log.lastTerm;
    request.force = forced;
    attachCommit(core, request);
    if (type === MessageType.vote) {
      core.sendDurable(request);
      continue;
    }
    // A pre-vote carries the term that it would start (rule P1).
    request.term = core.term + 1;
    core.send(request);
  }
}

/**
 * Whether the leader's lease forbids supporting `candidate` (rule P3). If the leader itself
 * campaigns, it has restarted, and its lease is void. Slow links do not stretch a follower's lease, or
 * a distant voter would delay the failover between near ones (rule T7).
 */
export function inLease(core: Core, candidate: ReplicaId): boolean {
  const { leader, limits } = core;
  if (core.role === 'leader') return true;
  return leader !== 0 && leader !== candidate && core.electionElapsed < limits.electionTicks;
}

/**
 * Responds to a vote request of the current or a higher term. Learners and non-members respond too,
 * because they may not yet know that they were promoted (rule E10).
 */
export function handleVoteRequest(core: Core, request: Message): void {
  learnCommit(core, request);
  const pre = request.type === MessageType.preVote;
  const free = core.leader === 0 && (core.vote === 0 || core.vote === request.from);
  const may = pre
    ? request.term > core.term || free
    : core.vote === request.from || (core.vote === 0 && core.leader === 0);
  const granted = may && !core.recovering && core.log.isUpToDate(request.index, request.logTerm);
  const type = pre ? MessageType.preVoteReply : MessageType.voteReply;
  const reply = core.draft(type, request.from);
  reply.reject = !granted;
  attachCommit(core, reply);
  // A grant carries the requested term, and a rejection the responder's term (rule P1).
  if (granted) reply.term = request.term;
  if (pre) {
    core.send(reply);
    return;
  }
  if (granted) {
    core.vote = request.from;
    core.electionElapsed = 0;
    core.leaderLostTicks = 0;
  }
  core.sendDurable(reply);
}

/** Counts a response to the current campaign, and ignores responses to earlier ones (rule E8). */
export function handleVoteReply(core: Core, reply: Message): void {
  learnCommit(core, reply);
  const pre = reply.type === MessageType.preVoteReply;
  if (core.role !== (pre ? 'preCandidate' : 'candidate')) return;
  if (pre && !reply.reject && reply.term !== core.term + 1) return;
  if (reply.from !== core.id && !isVoter(core.membership, reply.from)) return;
  if (!core.votes.has(reply.from)) core.votes.set(reply.from, !reply.reject);
  tallyVotes(core);
}

/** Adds the commit index and its term to a vote request or response. */
export function attachCommit(core: Core, message: Draft): void {
  message.commit = core.log.commit;
  message.hintTerm = core.log.termAt(core.log.commit)!;
}

/**
 * Advances the commit index from a vote message. Without this, a replica that restarts with an old
 * commit index could be stuck forever: its outdated membership needs the vote of a former voter
 * with a longer log (rule M13; `maybe_commit_by_vote` in raft-rs).
 */
export function learnCommit(core: Core, { commit, hintTerm }: Message): void {
  const { log } = core;
  if (core.role === 'leader' || core.installing || commit <= log.commit) return;
  if (log.matches(commit, hintTerm)) log.commitTo(commit);
}

/**
 * Tallies the votes. If a committed membership is not applied yet, the tally waits for it, because
 * it may change the voters or exclude this replica (rule E6).
 */
function tallyVotes(core: Core): void {
  const { membership, votes } = core;
  const result = core.voter ? voteResult(membership, (replica) => votes.get(replica)) : 'lost';
  if (result === 'pending' || isMembershipDue(core)) return;
  if (result === 'lost') becomeFollower(core, core.term, 0);
  else if (core.role === 'preCandidate') startElection(core, core.leaseReleased);
  else becomeLeader(core);
}

/**
 * Handles a closed connection to the leader (rule P8). The replica clears its leader, so that it
 * can grant pre-votes, and schedules a pre-vote of its own. Voters start in order of id to avoid a
 * split vote. A peer that still hears from the leader refuses (rule P3), unless the leader `stops`
 * (rule P9).
 */
export function loseLeader(core: Core, stops: boolean): void {
  if (core.role !== 'follower' || core.leader === 0) return;
  const lost = core.leader;
  core.leader = 0;
  core.leaderSession = 0;
  core.leaseReleased = stops;
  dropForwardedReads(core);
  const rivals = core.membership.voters.filter((voter) => voter !== lost && voter < core.id);
  // The next tick may be imminent, so two ticks per rank guarantee one full tick between voters.
  // On slow links, the gap must also cover the way of a vote request.
  const gap = 2 + Math.floor((core.silenceTicks - core.limits.electionTicks) / 3);
  core.leaderLostTicks = gap * rivals.length;
  if (rivals.length === 0) campaign(core);
}
