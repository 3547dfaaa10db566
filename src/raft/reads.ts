/**
 * The ReadIndex protocol for linearizable reads (rules L1 to L5, L7, L8, F1, F5, T2, T3).
 * `replication.ts` sends the heartbeat rounds.
 */
import type { LogIndex } from '../wire/entry.ts';
import { type Message, MessageType } from '../wire/message.ts';
import type { Core } from './core.ts';
import { quorumValue } from './quorum.ts';
import type { PendingRead, Requester } from './read-queue.ts';
import { commitBound, isQuorumWith } from './shortcuts.ts';

/**
 * Queues a read on the leader, or forwards it to the leader. Drops it if no leader is known or the
 * queue is full.
 */
export function readIndex(core: Core, context: number, leaseMs: number): void {
  if (core.role === 'leader') {
    enqueueRead(core, { replica: core.id, context, leaseMs }, false);
  } else if (core.leader === 0 || core.forwarded.size >= core.limits.maxPendingReads) {
    core.dropped.push(context);
  } else {
    core.forwarded.add(context);
    core.wantedLeaseMs ||= leaseMs;
  }
}

/**
 * Whether this leader has committed an entry of its own term, so that its commit index is current
 * (rule L1).
 */
export function isReady(core: Core): boolean {
  return core.role === 'leader' && core.log.termAt(core.log.commit) === core.term;
}

/** `isConfirmed` means that the request itself has confirmed this leader. */
function enqueueRead(core: Core, requester: Requester, isConfirmed: boolean): void {
  const { reads, limits } = core;
  const index = commitBound(core);
  if (core.transfer !== null || reads.size >= limits.maxPendingReads) refuse(core, requester);
  else if (!isReady(core)) reads.delay(requester);
  else if (isConfirmed && index === core.log.commit) grant(core, requester, index);
  else reads.add(requester, index, isConfirmed);
}

/** Grants the reads whose heartbeat round a quorum has acknowledged (rules L2, L4). */
export function confirmReads(core: Core): void {
  const { reads } = core;
  if (reads.size === 0) return;
  const round = quorumValue(core.membership, (replica) => {
    if (replica === core.id) return reads.round;
    const progress = core.progress.get(replica);
    return progress === undefined || progress.recovering ? 0 : progress.readAcked;
  });
  const confirmed = reads.confirm(round, (read) => knowsCommitsBefore(core, read));
  for (const { requester, index } of confirmed) {
    const { commit } = core.log;
    // A follower may still commit the announced entries, without waiting for the holder of a new lease.
    if (index > commit) grant(core, { ...requester, leaseMs: 0 }, commit);
    else grant(core, requester, index);
  }
}

/**
 * Whether the commit index covers everything that followers had committed when the read arrived (rule F5). The read
 * does not wait for an announced entry that its follower has not synced, so slow disks do not delay it.
 */
function knowsCommitsBefore({ log, progress }: Core, read: PendingRead): boolean {
  if (read.index <= log.commit) return true;
  for (const { announced, roundWithoutCommit } of progress.values()) {
    if (announced > log.commit && roundWithoutCommit < read.round) return false;
  }
  return true;
}

function grant(core: Core, requester: Requester, index: LogIndex): void {
  const { context, leaseMs } = requester;
  if (requester.replica === core.id) core.granted.push({ context, index, leaseMs });
  else core.send(readReply(core, requester, index, false));
}

function refuse(core: Core, requester: Requester): void {
  if (requester.replica === core.id) core.dropped.push(requester.context);
  else core.send(readReply(core, requester, 0, true));
}

function readReply(core: Core, requester: Requester, index: LogIndex, reject: boolean): Message {
  const reply = core.draft(MessageType.readIndexReply, requester.replica);
  reply.index = index;
  reply.reject = reject;
  reply.read = requester.context;
  if (!reject) reply.leaseMs = requester.leaseMs;
  return reply;
}

/**
 * A replica that is not the leader rejects the request, so that the follower can retry promptly.
 *
 * A request of this term proves that its sender had voted in no later term when the read began (rule F1). A lease still
 * needs a round, whose heartbeats carry the promise (rule Q6).
 */
export function handleReadIndex(core: Core, message: Message): void {
  const requester = { replica: message.from, context: message.read, leaseMs: message.leaseMs };
  const mayConfirm = message.leaseMs === 0 && !message.recovering;
  const isConfirmed = mayConfirm && isQuorumWith(core, message.from);
  if (core.role === 'leader') enqueueRead(core, requester, isConfirmed);
  else refuse(core, requester);
}

export function handleReadIndexReply(core: Core, reply: Message): void {
  if (core.role === 'leader' || reply.from !== core.leader) return;
  for (const context of core.forwarded.resolve(reply.read)) {
    if (reply.reject) core.dropped.push(context);
    else core.granted.push({ context, index: reply.index, leaseMs: reply.leaseMs });
  }
}

/** Sends one request for all reads that arrived since the last flush. */
export function flushForwardedReads(core: Core): void {
  if (!core.forwarded.due) return;
  const request = core.draft(MessageType.readIndex, core.leader);
  request.read = core.forwarded.startRequest();
  request.recovering = core.recovering;
  request.leaseMs = core.wantedLeaseMs;
  core.wantedLeaseMs = 0;
  core.send(request);
}

/** Called on each tick. Drops requests older than an election timeout. */
export function expireForwardedReads(core: Core): void {
  if (core.forwarded.size === 0) return;
  for (const context of core.forwarded.tick(core.requestTicks)) core.dropped.push(context);
}

/** Called when the leader or term changes, after which no response can arrive. */
export function dropForwardedReads(core: Core): void {
  for (const context of core.forwarded.drain()) core.dropped.push(context);
}

export function dropLeaderReads(core: Core): void {
  for (const requester of core.reads.drain()) refuse(core, requester);
}
