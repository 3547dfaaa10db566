/**
 * The follower's handling of appends, heartbeats and snapshots (rules R1 to R3, R5, R13, S2, S3,
 * S7).
 */
import { assert } from '../util/assert.ts';
import type { LogIndex, Term } from '../wire/entry.ts';
import type { Membership } from '../wire/membership.ts';
import { type Message, MessageType } from '../wire/message.ts';
import type { Core } from './core.ts';
import type { Draft } from './draft.ts';
import { updateTracking } from './reconfigure.ts';
import { learnRecoveryTarget } from './recovery.ts';
import { becomeFollower } from './roles.ts';
import { commitAnnounced } from './shortcuts.ts';

/** Records the sender as the leader of this term and resets the election timer. */
export function recognizeLeader(core: Core, message: Message): void {
  assert(core.role !== 'leader', () => `replica ${message.from} leads term ${core.term} too`);
  assert(
    core.leader === 0 || core.leader === message.from,
    () => `replicas ${core.leader} and ${message.from} lead term ${core.term}`,
  );
  if (core.role !== 'follower' || core.leader === 0) {
    becomeFollower(core, core.term, message.from);
  }
  core.electionElapsed = 0;
  if (message.session !== 0) core.leaderSession = message.session;
}

/** Appends the entries, or rejects them with a hint at where the logs may match. */
export function handleAppend(core: Core, append: Message): void {
  recognizeLeader(core, append);
  if (core.installing || !isGapless(append)) return;
  const { log } = core;
  const last = append.index + append.entries.length;
  if (append.index < log.commit) {
    // Every leader's log contains the committed entries, so only later ones are new.
    checkCommitted(core, append);
    const newEntries = append.entries.slice(log.commit - append.index);
    takeEntries(core, append, newEntries, Math.max(last, log.commit));
  } else if (log.matches(append.index, append.logTerm)) {
    takeEntries(core, append, append.entries, last);
  } else {
    refuseAppend(core, append);
  }
}

/**
 * Stops the replica if the leader contradicts a committed entry. That means data loss (decision
 * 0011) or a bug, and continuing would let replicas diverge silently (rule R3).
 */
function checkCommitted({ log }: Core, append: Message): void {
  checkTerm(append.index, append.logTerm);
  for (const { index, term } of append.entries) {
    if (index > log.commit) return;
    checkTerm(index, term);
  }

  function checkTerm(index: LogIndex, term: Term): void {
    const own = log.termAt(index);
    assert(
      own === null || own === term,
      () =>
        `entry ${index} of term ${own} is committed here, and the leader of term ${append.term} has a different one: this replica has diverged from the cluster; empty its data directory and start it with the members in --nodes and --expect-existing, so that it rejoins as a new replica`,
    );
  }
}

/** A malformed append is dropped, so that a faulty peer cannot stop this replica. */
function isGapless(append: Message): boolean {
  return append.entries.every((entry, at) => entry.index === append.index + 1 + at);
}

function takeEntries(
  core: Core,
  append: Message,
  entries: Message['entries'],
  verified: LogIndex,
): void {
  const { log } = core;
  const cut = log.merge(entries);
  if (cut !== null) core.writes.clip(cut - 1, log.termAt(cut - 1)!);
  // The message commits nothing after the last entry that it proves to match (rule R2).
  log.commitTo(Math.min(append.commit, verified));
  const reply = replyTo(core, MessageType.appendReply, append);
  reply.index = verified;
  core.sendDurable(reply);
}

function refuseAppend(core: Core, append: Message): void {
  const hint = core.log.lastAtOrBelow(append.index, append.logTerm);
  const reply = replyTo(core, MessageType.appendReply, append);
  reply.reject = true;
  reply.index = append.index;
  reply.hintIndex = hint.index;
  reply.hintTerm = hint.term;
  core.send(reply);
}

function replyTo(
  core: Core,
  type: typeof MessageType.appendReply | typeof MessageType.heartbeatReply,
  message: Message,
): Draft {
  const reply = core.draft(type, message.from);
  reply.session = message.session;
  reply.recovering = core.recovering;
  if (core.recovering) reply.hintTerm = core.recoveryNonce;
  return reply;
}

export function handleHeartbeat(core: Core, heartbeat: Message): void {
  recognizeLeader(core, heartbeat);
  if (!core.installing) core.log.commitTo(Math.min(heartbeat.commit, core.log.last));
  core.leaderSynced = Math.max(core.leaderSynced, heartbeat.index);
  commitAnnounced(core);
  if (heartbeat.session === 0) return;
  learnRecoveryTarget(core, heartbeat);
  const reply = replyTo(core, MessageType.heartbeatReply, heartbeat);
  reply.read = heartbeat.read;
  reply.index = core.log.stable;
  core.send(reply);
}

export interface InstalledSnapshot {
  readonly index: LogIndex;
  readonly term: Term;
  readonly membership: Membership;
}

/**
 * Adopts an installed snapshot, which need not be at the index that the leader offered (rule S7).
 * One that is not newer than the applied index leaves the log unchanged (rule S2).
 * If the log contains the snapshot's last entry, later entries are
 * retained; otherwise the whole log is discarded (rule S3).
 */
export function installSnapshot(core: Core, snapshot: InstalledSnapshot): void {
  const { log } = core;
  core.installing = false;
  if (snapshot.index > log.applied) {
    if (log.matches(snapshot.index, snapshot.term)) log.forward(snapshot.index);
    else replaceLog(core, snapshot);
    core.membership = snapshot.membership;
    core.membershipIndex = snapshot.index;
    core.setPeers();
    updateTracking(core);
  }
  if (core.role !== 'follower' || core.leader === 0 || core.leaderSession === 0) return;
  const reply = core.draft(MessageType.appendReply, core.leader);
  reply.index = log.commit;
  reply.session = core.leaderSession;
  reply.recovering = core.recovering;
  if (core.recovering) reply.hintTerm = core.recoveryNonce;
  core.sendDurable(reply);
}

function replaceLog(core: Core, snapshot: InstalledSnapshot): void {
  assert(
    snapshot.index > core.log.commit,
    () => `the snapshot at ${snapshot.index} contradicts a committed entry (rule S2)`,
  );
  assert(core.role !== 'leader', 'a leader holds every committed entry');
  if (core.role !== 'follower') becomeFollower(core, core.term, 0);
  core.log.reset(snapshot.index, snapshot.term);
  core.writes.clip(0, 0);
}
