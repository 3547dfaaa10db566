/**
 * The leader's side of replication: sends appends and heartbeats, handles responses, advances the
 * commit index and checks the quorum (rules R4 to R14, P6).
 */
import { assert } from '../util/assert.ts';
import type { LogIndex } from '../wire/entry.ts';
import { type Message, MessageType } from '../wire/message.ts';
import type { Core } from './core.ts';
import type { Progress } from './progress.ts';
import { isVoter, quorumValue, voteResult } from './quorum.ts';
import { confirmReads, isReady } from './reads.ts';
import { noteRecovery, setRecoveryTargets } from './recovery.ts';
import { becomeFollower } from './roles.ts';
import { announceSync } from './shortcuts.ts';
import { advanceTransfer, tickTransfer } from './transfer.ts';

/** So few bytes of entries cost less than the extra round trip after an empty probe. */
export const MAX_REPEATED_BYTES = 256;

export function tickLeader(core: Core): void {
  core.electionElapsed++;
  core.heartbeatElapsed++;
  if (core.electionElapsed >= core.silenceTicks) {
    core.electionElapsed = 0;
    if (!checkQuorum(core)) return;
  }
  tickTransfer(core);
  if (core.heartbeatElapsed < core.limits.heartbeatTicks) return;
  core.heartbeatElapsed = 0;
  for (const peer of core.peers) {
    const progress = progressOf(core, peer);
    progress.lagging = progress.match < core.log.last;
    sendHeartbeat(core, progress);
  }
}

/** A leader that heard from no quorum during an election timeout steps down (rule P6). */
function checkQuorum(core: Core): boolean {
  const result = voteResult(core.membership, (replica) => {
    const progress = core.progress.get(replica);
    return replica === core.id || (progress?.active === true && !progress.recovering);
  });
  for (const progress of core.progress.values()) progress.active = progress.replica === core.id;
  if (result === 'won') return true;
  becomeFollower(core, core.term, 0);
  return false;
}

function progressOf(core: Core, peer: number): Progress {
  const progress = core.progress.get(peer);
  assert(progress !== undefined, () => `replica ${peer} is in the membership, but is not tracked`);
  return progress;
}

/**
 * Sends everything that is due: appends as far as each window allows, one heartbeat round for all
 * waiting reads, announcements of its sync, and new commit indexes that no other message carries.
 */
export function flushLeader(core: Core): void {
  const round = core.reads.startRound();
  for (const peer of core.peers) {
    const progress = progressOf(core, peer);
    sendPendingAppends(core, progress);
    announceSync(core, progress);
    if (round && isVoter(core.membership, peer)) sendHeartbeat(core, progress);
    else if (knownCommit(core, progress) > progress.commitSent) sendCommit(core, progress);
  }
  // A leader without other voters is its own quorum (rule L8).
  if (round) confirmReads(core);
}

function sendPendingAppends(core: Core, progress: Progress): void {
  while (!progress.blocked && (progress.state === 'probe' || progress.next <= core.log.last)) {
    if (!sendAppend(core, progress, true)) return;
  }
  if (!progress.nudge) return;
  progress.nudge = false;
  if (progress.state === 'replicate') sendAppend(core, progress, false);
}

/** Sends an append that starts at `next`. Returns false if the follower needs compacted entries. */
function sendAppend(core: Core, progress: Progress, withEntries: boolean): boolean {
  const { log, limits } = core;
  // A snapshot is expensive, so first probe for the actual end of the follower's log.
  if (!progress.logEndKnown && progress.next <= log.compacted) progress.next = log.last + 1;
  const previous = progress.next - 1;
  const retained =
    previous < log.compacted ? core.compactedEntries?.after(previous, limits.maxAppendBytes) : null;
  const previousTerm = retained?.term ?? log.termAt(previous);
  if (previousTerm === null) {
    requestSnapshot(core, progress);
    return false;
  }
  const append = core.draft(MessageType.append, progress.replica);
  append.index = previous;
  append.logTerm = previousTerm;
  append.commit = log.commit;
  append.session = progress.session;
  if (withEntries && progress.next <= log.last && !isInTransit(core, progress)) {
    append.entries = retained?.entries ?? log.slice(progress.next, log.last, limits.maxAppendBytes);
    assert(append.entries[0]!.index === previous + 1, 'entries follow the probe (rule R9)');
  }
  const last = previous + append.entries.length;
  progress.sent(
    last,
    append.entries.reduce((sum, { bytes }) => sum + bytes.length, 0),
  );
  progress.commitSent = Math.max(progress.commitSent, Math.min(log.commit, last));
  core.send(append);
  return true;
}

/** A repeated probe is empty, because the entries of the first may still arrive (rule R15). */
function isInTransit({ log }: Core, { probed, next }: Progress): boolean {
  // No entry is smaller than a byte, so a long log need not be counted to its end.
  const last = Math.min(log.last, next + MAX_REPEATED_BYTES);
  return probed === next && (next <= log.compacted || log.bytesOf(next, last) > MAX_REPEATED_BYTES);
}

/** Requests a snapshot for a follower that needs compacted entries (rule R14). */
function requestSnapshot(core: Core, progress: Progress): void {
  progress.becomeSnapshot();
  core.snapshotRequests.push({ to: progress.replica, index: core.log.compacted });
}

/** The commit index to send to a follower, capped at its match index (rule R2). */
function knownCommit(core: Core, progress: Progress): LogIndex {
  return Math.min(progress.match, core.log.commit);
}

function sendHeartbeat(core: Core, progress: Progress): void {
  const heartbeat = core.draft(MessageType.heartbeat, progress.replica);
  heartbeat.commit = knownCommit(core, progress);
  heartbeat.read = core.reads.round;
  heartbeat.session = progress.session;
  heartbeat.hintIndex = progress.recoveryTarget;
  heartbeat.hintTerm = progress.recoveryNonce;
  progress.commitSent = Math.max(progress.commitSent, heartbeat.commit);
  core.send(heartbeat);
}

/** Sends a heartbeat that only carries the commit index. Session 0 suppresses the response. */
function sendCommit(core: Core, progress: Progress): void {
  const notice = core.draft(MessageType.heartbeat, progress.replica);
  notice.commit = knownCommit(core, progress);
  progress.commitSent = notice.commit;
  core.send(notice);
}

/**
 * The sender's progress; null if the sender is not tracked or the reply is from an earlier session
 * (rule R8).
 */
function progressOfSender(core: Core, reply: Message): Progress | null {
  const progress = core.progress.get(reply.from);
  if (core.role !== 'leader' || progress === undefined) return null;
  if (reply.session !== progress.session || !noteRecovery(core, progress, reply)) return null;
  progress.active = true;
  return progress;
}

export function handleAppendReply(core: Core, reply: Message): void {
  const progress = progressOfSender(core, reply);
  if (progress === null) return;
  if (reply.reject) {
    progress.rejected(reply.index, lastPossibleMatch(core, reply));
    return;
  }
  assert(reply.index <= core.log.last, () => `replica ${reply.from} acknowledged ${reply.index}`);
  const advanced = progress.acknowledged(reply.index);
  updateStateAfterAck(core, progress, reply.index);
  if (advanced) maybeCommit(core);
  advanceTransfer(core);
}

/** The highest index at which the log of a follower that rejected an append may match (rule R5). */
function lastPossibleMatch(core: Core, { hintIndex, hintTerm }: Message): LogIndex {
  const { log, compactedEntries } = core;
  const isRetained =
    hintIndex < log.compacted && compactedEntries?.after(hintIndex, 0)?.term === hintTerm;
  return isRetained ? hintIndex : log.lastAtOrBelow(hintIndex, hintTerm).index;
}

/**
 * Updates the replication state after an acknowledgement. Only the response to the current probe
 * ends probing: a delayed one would move the follower back, perhaps to compacted entries and
 * another snapshot. Any snapshot that brings the follower within range of the log ends the snapshot
 * state (rule S7).
 */
function updateStateAfterAck(core: Core, progress: Progress, acknowledged: LogIndex): void {
  if (progress.state === 'replicate') {
    progress.inflights.freeTo(acknowledged);
    return;
  }
  const needed = progress.state === 'probe' ? progress.next - 1 : core.log.compacted;
  if (progress.match >= needed) progress.becomeReplicate();
}

/** The follower is alive, so appends that it has not acknowledged may have been lost (rule R7). */
export function handleHeartbeatReply(core: Core, reply: Message): void {
  const progress = progressOfSender(core, reply);
  if (progress === null) return;
  progress.paused = false;
  if (progress.lagging) {
    progress.lagging = false;
    progress.nudge = true;
  }
  if (reply.read <= progress.readAcked) return;
  progress.readAcked = reply.read;
  if (reply.index <= core.log.commit && !reply.recovering) progress.roundWithoutCommit = reply.read;
  confirmReads(core);
}

/** The leader counts itself towards the quorum only for entries that it has synced (rule D4). */
export function acknowledgeOwn(core: Core): void {
  const own = core.progress.get(core.id);
  if (own?.acknowledged(core.log.stable)) {
    maybeCommit(core);
    if (core.transfer !== null) advanceTransfer(core);
  }
}

/**
 * Commits the highest index that a quorum has stored, if it is of the current term (rule E9; Raft
 * dissertation, section 3.6.2). The holders of read leases must have stored it too (rule Q5).
 */
export function maybeCommit(core: Core): void {
  const { log } = core;
  let index = quorumValue(core.membership, (each) => core.progress.get(each)?.counted ?? 0);
  for (const holder of core.leaseHolders)
    index = Math.min(index, core.progress.get(holder)?.match ?? 0);
  if (index < core.firstCommit || index <= log.commit || log.termAt(index) !== core.term) return;
  const wasReady = isReady(core);
  const mayHoldReads = core.announced > log.commit;
  core.uncommittedBytes -= log.bytesOf(log.commit + 1, index);
  log.commitTo(index);
  if (core.recoveringPeers.size > 0) setRecoveryTargets(core, index);
  if (!wasReady) core.reads.ready(index);
  if (mayHoldReads) confirmReads(core);
}

/**
 * Appends in flight on a failed connection are probably lost, so the leader returns to probing
 * (rule R7).
 */
export function markUnreachable(core: Core, peer: number): void {
  const progress = core.progress.get(peer);
  if (progress?.state !== 'replicate') return;
  progress.becomeProbe(progress.match + 1);
  progress.paused = true;
}

export function reportSnapshot(core: Core, peer: number, index: LogIndex, ok: boolean): void {
  const progress = core.progress.get(peer);
  if (progress?.state !== 'snapshot') return;
  progress.becomeProbe(ok ? Math.min(index, core.log.last) + 1 : progress.match + 1);
  progress.logEndKnown = ok;
  // Wait for its next heartbeat response before probing. This also spaces out retries after a
  // failure.
  progress.paused = true;
}
