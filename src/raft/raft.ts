/**
 * The Raft state machine. It has no clock and does no I/O: the caller feeds it inputs, then takes the effects.
 *
 * A write runs through this file in this order:
 *
 * 1. `propose` appends an entry to the leader's in-memory log.
 * 2. `takeEffects` returns it as a storage write, and as append messages for the followers.
 * 3. Each follower's `step` appends it. The acknowledgement is held until that follower's `storageDone`.
 * 4. The leader counts acknowledgements in `step` and its own write in `storageDone`, and commits at a quorum.
 * 5. `takeEffects` returns the committed entry, and the caller reports it with `applied`.
 *
 * The rules of each role are functions over the shared state in `core.ts`. Rule ids refer to docs/consensus.md.
 */
import { assert, unreachable } from '../util/assert.ts';
import {
  type Entry,
  EntryKind,
  type LogIndex,
  type ReplicaId,
  stampEntry,
  type Term,
} from '../wire/entry.ts';
import type { Membership, MembershipEntry } from '../wire/membership.ts';
import { type Message, MessageType } from '../wire/message.ts';
import type {
  CompactedEntries,
  Effects,
  ProgressView,
  ProposeRefusal,
  Raft,
  RaftStart,
  Role,
  StorageWrite,
} from './contract.ts';
import { Core } from './core.ts';
import {
  attachCommit,
  campaign,
  handleVoteReply,
  handleVoteRequest,
  inLease,
  learnCommit,
  loseLeader,
  resumeCampaign,
  tickElection,
} from './election.ts';
import {
  handleAppend,
  handleHeartbeat,
  type InstalledSnapshot,
  installSnapshot,
  recognizeLeader,
} from './follower.ts';
import { isLearner } from './membership.ts';
import { maybeLeaveJoint } from './membership-entries.ts';
import {
  flushForwardedReads,
  handleReadIndex,
  handleReadIndexReply,
  isReady,
  readIndex,
} from './reads.ts';
import { applyChange, proposeChange, sendRemoved } from './reconfigure.ts';
import { checkRecovered, restartPeer } from './recovery.ts';
import {
  acknowledgeOwn,
  flushLeader,
  handleAppendReply,
  handleHeartbeatReply,
  markUnreachable,
  maybeCommit,
  reportSnapshot,
  tickLeader,
} from './replication.ts';
import { becomeFollower } from './roles.ts';
import { commitAnnounced, commitBound } from './shortcuts.ts';
import { beginTransfer, handleTimeoutNow, withdrawTransfer } from './transfer.ts';

const NO_ENTRIES: readonly Entry[] = [];

/**
 * Creates a Raft instance from the state recovered from storage.
 *
 * @example
 * const raft = createRaft({ id, hardState, applied, compacted, membership, entries, limits, seed, recovering: false });
 * raft.tick();
 * while (raft.hasEffects()) perform(raft.takeEffects());
 */
export function createRaft(start: RaftStart): Raft {
  return new RaftCore(start);
}

class RaftCore implements Raft {
  readonly #core: Core;
  readonly #effects: Effects = {
    messages: [],
    writes: [],
    committed: [],
    reads: [],
    readsDropped: [],
    softState: null,
    snapshots: [],
    removedAt: null,
    recoveredAt: null,
  };
  #hasNewInput = true;

  constructor(start: RaftStart) {
    this.#core = new Core(start);
  }

  /** Every input gets the state through this method, so that `hasEffects` turns true. */
  #input(): Core {
    this.#hasNewInput = true;
    return this.#core;
  }

  // The main loop: inputs, effects and completions.

  tick(): void {
    const core = this.#input();
    if (core.role === 'leader') tickLeader(core);
    else tickElection(core);
  }

  step(message: Message): void {
    step(this.#input(), message);
  }

  propose(record: Uint8Array, kind: EntryKind, flags: number = 0): Entry | ProposeRefusal {
    const core = this.#input();
    if (core.role !== 'leader') return 'not-leader';
    if (kind === EntryKind.membership) return 'invalid';
    if (core.transfer !== null) return 'transferring';
    const { uncommittedBytes, limits } = core;
    // The first entry is accepted at any size, or an oversized one could never be written (rule R12).
    if (uncommittedBytes > 0 && uncommittedBytes + record.length > limits.maxUncommittedBytes) {
      return 'too-many-uncommitted';
    }
    const entry = stampEntry(record, core.term, core.log.last + 1, kind, flags);
    core.log.append(entry);
    core.uncommittedBytes += record.length;
    return entry;
  }

  proposeFirst(record: Uint8Array): void {
    const core = this.#input();
    if (core.role !== 'leader') return;
    core.firstCommit = core.log.last + 1;
    core.log.append(stampEntry(record, core.term, core.firstCommit, EntryKind.commands));
    core.uncommittedBytes += record.length;
  }

  readIndex(context: number, leaseMs: number = 0): void {
    readIndex(this.#input(), context, leaseMs);
  }

  setLeaseHolders(holders: readonly ReplicaId[]): void {
    const core = this.#input();
    if (core.role !== 'leader') return;
    core.leaseHolders = holders;
    maybeCommit(core);
  }

  enableShortcuts(): void {
    this.#core.hasShortcuts = true;
  }

  awaitedBy(follower: ReplicaId, index: LogIndex): void {
    const progress = this.#input().progress.get(follower);
    if (progress !== undefined) progress.awaited = index;
  }

  hasEffects(): boolean {
    return this.#hasNewInput;
  }

  takeEffects(): Effects {
    const core = this.#core;
    const effects = this.#effects;
    this.#hasNewInput = false;

    // Sending is deferred until now, so that all inputs since the last call share messages.
    if (core.role === 'leader') flushLeader(core);
    else flushForwardedReads(core);

    const write = nextWrite(core);
    effects.writes = write === null ? cleared(effects.writes) : [write];
    for (const message of core.writes.settle()) core.send(message);
    [effects.messages, core.outbox] = [core.outbox, cleared(effects.messages)];
    [effects.reads, core.granted] = [core.granted, cleared(effects.reads)];
    [effects.readsDropped, core.dropped] = [core.dropped, cleared(effects.readsDropped)];
    [effects.snapshots, core.snapshotRequests] = [
      core.snapshotRequests,
      cleared(effects.snapshots),
    ];
    effects.committed = core.installing ? [] : core.log.dispatch(core.limits.maxApplyBytes);
    effects.removedAt = core.removedAt;
    effects.recoveredAt = core.recoveredAt;
    core.removedAt = null;
    core.recoveredAt = null;

    const { reported, role, leader, term } = core;
    const changed = reported.role !== role || reported.leader !== leader || reported.term !== term;
    if (changed) core.reported = { role, leader, term };
    effects.softState = changed ? core.reported : null;
    return effects;
  }

  /** Releases the messages that waited for the write, and lets the replica count its own log (rules D4, R13, F2). */
  storageDone(token: number): void {
    const core = this.#input();
    const completion = core.writes.complete(token);
    if (completion === null) return;
    core.log.markStable(completion.upTo, completion.term);
    for (const message of completion.messages) {
      // A candidate's vote for itself counts only now that it is durable.
      if (message.to === core.id) step(core, message);
      else core.send(message);
      assert(core.leader === 0 || core.role !== 'candidate', 'a candidate knows no leader');
    }
    if (core.role === 'leader') acknowledgeOwn(core);
    else commitAnnounced(core);
    if (core.recovering) checkRecovered(core);
  }

  applied(index: LogIndex): void {
    const core = this.#input();
    core.log.markApplied(index);
    if (core.role !== 'leader') resumeCampaign(core);
    else if (core.membership.outgoing.length > 0) maybeLeaveJoint(core);
  }

  // Membership and leadership.

  proposeMembership(change: MembershipEntry): Entry | ProposeRefusal {
    return proposeChange(this.#input(), change);
  }

  applyMembership(entry: Entry): Membership {
    return applyChange(this.#input(), entry);
  }

  transferLeadership(to: ReplicaId): ProposeRefusal | null {
    return beginTransfer(this.#input(), to);
  }

  withdrawTransfer(to: ReplicaId): boolean {
    return withdrawTransfer(this.#input(), to);
  }

  campaign(): void {
    campaign(this.#input());
  }

  leaderLost(stops = false): void {
    loseLeader(this.#input(), stops);
  }

  // Compaction, snapshots and failures.

  compact(index: LogIndex): void {
    this.#input().log.compact(index);
  }

  setCompactedEntries(source: CompactedEntries): void {
    this.#core.compactedEntries = source;
  }

  installed(snapshot: InstalledSnapshot): void {
    installSnapshot(this.#input(), snapshot);
  }

  snapshotReport(to: ReplicaId, index: LogIndex, ok: boolean): void {
    reportSnapshot(this.#input(), to, index, ok);
  }

  unreachable(peer: ReplicaId): void {
    markUnreachable(this.#input(), peer);
  }

  peerRestarted(peer: ReplicaId, recovering: boolean): void {
    restartPeer(this.#input(), peer, recovering);
  }

  recovered(delayTicks: number = 0): void {
    const core = this.#input();
    core.recovering = false;
    if (delayTicks > 0) core.electionElapsed = -delayTicks;
  }

  setTimeouts(silenceTicks: number, requestTicks: number): void {
    this.#core.silenceTicks = silenceTicks;
    this.#core.requestTicks = requestTicks;
  }

  setInstalling(installing: boolean): void {
    this.#input().installing = installing;
  }

  setStorageStalled(stalled: boolean): void {
    const core = this.#input();
    core.storageStalled = stalled;
    if (stalled && core.role !== 'follower') becomeFollower(core, core.term, 0);
  }

  // Read-only views.

  get id(): ReplicaId {
    return this.#core.id;
  }

  get term(): Term {
    return this.#core.term;
  }

  get role(): Role {
    return this.#core.role;
  }

  get leader(): ReplicaId {
    return this.#core.leader;
  }

  get commit(): LogIndex {
    return this.#core.log.commit;
  }

  get commitBound(): LogIndex {
    return commitBound(this.#core);
  }

  get lastIndex(): LogIndex {
    return this.#core.log.last;
  }

  get firstIndex(): LogIndex {
    return this.#core.log.compacted + 1;
  }

  get membership(): Membership {
    return this.#core.membership;
  }

  get uncommittedBytes(): number {
    return this.#core.uncommittedBytes;
  }

  get ready(): boolean {
    return isReady(this.#core);
  }

  get isChangingMembers(): boolean {
    const { log } = this.#core;
    return log.holdsMembership(log.applied + 1, log.last);
  }

  get electionElapsed(): number {
    return this.#core.electionElapsed;
  }

  get electionTimeout(): number {
    return this.#core.campaignTicks;
  }

  entries(from: LogIndex, to: LogIndex, maxBytes: number): Entry[] {
    const { log } = this.#core;
    const first = Math.max(from, log.compacted + 1);
    const last = Math.min(to, log.last);
    return first > last ? [] : log.slice(first, last, maxBytes);
  }

  termAt(index: LogIndex): Term | null {
    return this.#core.log.termAt(index);
  }

  progress(): ProgressView[] {
    const core = this.#core;
    const views: ProgressView[] = [];
    for (const progress of core.progress.values()) {
      views.push(progress.view(isLearner(core.membership, progress.replica)));
    }
    return views.sort((a, b) => a.replica - b.replica);
  }
}

/** Handles one incoming message: first the sender's membership, then its term, then its type. */
function step(core: Core, message: Message): void {
  if (message.to !== core.id) return;
  if (message.type === MessageType.removed) {
    // A notice about an index that is already applied is stale: a later entry may have added this replica again.
    if (message.index > core.log.applied) core.removedAt = message.index;
    return;
  }
  if (rejectRemoved(core, message)) return;
  if (message.term < core.term) {
    handleOldTerm(core, message);
    return;
  }
  if (message.term > core.term && !handleNewTerm(core, message)) return;

  switch (message.type) {
    case MessageType.preVote:
    case MessageType.vote:
      handleVoteRequest(core, message);
      break;
    case MessageType.preVoteReply:
    case MessageType.voteReply:
      handleVoteReply(core, message);
      break;
    case MessageType.append:
      handleAppend(core, message);
      break;
    case MessageType.appendReply:
      handleAppendReply(core, message);
      break;
    case MessageType.heartbeat:
      handleHeartbeat(core, message);
      break;
    case MessageType.heartbeatReply:
      handleHeartbeatReply(core, message);
      break;
    case MessageType.snapshot:
      recognizeLeader(core, message);
      break;
    case MessageType.timeoutNow:
      handleTimeoutNow(core, message);
      break;
    case MessageType.readIndex:
      handleReadIndex(core, message);
      break;
    case MessageType.readIndexReply:
      handleReadIndexReply(core, message);
      break;
    default:
      unreachable(message.type);
  }
}

/** Notifies a removed replica that still requests votes or reads (rule M9). Returns true if it did. */
function rejectRemoved(core: Core, message: Message): boolean {
  if (core.removed.size === 0) return false;
  const { type } = message;
  const isRequest =
    type === MessageType.preVote || type === MessageType.vote || type === MessageType.readIndex;
  const index = core.removed.get(message.from);
  if (index === undefined || !isRequest) return false;
  sendRemoved(core, message.from, index);
  return true;
}

/** Moves to the higher term of `message` where required. Returns false if the message must be ignored. */
function handleNewTerm(core: Core, message: Message): boolean {
  const { type } = message;
  const asksVote = type === MessageType.preVote || type === MessageType.vote;
  // Vote requests are ignored during the leader lease, unless the leader is handing over (rule P3).
  if (asksVote && !message.force && inLease(core, message.from)) return false;
  // A pre-vote and its grant carry a term that no replica has entered yet (rule P1).
  if (type === MessageType.preVote) return true;
  if (type === MessageType.preVoteReply && !message.reject) return true;
  // Entering a term casts no vote (rule E4). If the sender is the leader, its handler records that.
  becomeFollower(core, message.term, 0);
  return true;
}

/** Rejects stale leaders and candidates so that they learn the current term (rules P4, P5). */
function handleOldTerm(core: Core, message: Message): void {
  switch (message.type) {
    case MessageType.append:
    case MessageType.heartbeat:
    case MessageType.snapshot: {
      const reply = core.draft(MessageType.appendReply, message.from);
      reply.reject = true;
      core.send(reply);
      return;
    }
    case MessageType.preVote:
    case MessageType.vote: {
      const pre = message.type === MessageType.preVote;
      const type = pre ? MessageType.preVoteReply : MessageType.voteReply;
      const reply = core.draft(type, message.from);
      reply.reject = true;
      attachCommit(core, reply);
      core.send(reply);
      return;
    }
    case MessageType.preVoteReply:
    case MessageType.voteReply:
      // The vote is void, but the commit index that it carries is still valid.
      learnCommit(core, message);
      return;
  }
}

/**
 * Builds the next storage write: hard state first, then entries (rule D1). A write of entries also stores the commit
 * index if it advanced. A replica that holds a membership entry therefore knows, even after a crash, that the previous
 * one was committed. Activating membership at apply time (rule M4) is safe only because of this.
 */
function nextWrite(core: Core): StorageWrite | null {
  const { log, written, term, vote } = core;
  const voted = written.term !== term || written.vote !== vote;
  const entries = log.accepted < log.last ? log.accept() : NO_ENTRIES;
  const mustSync = voted || entries.length > 0;
  if (!mustSync && !isHintDue(core)) return null;
  const hardState = { term, vote, commit: log.commit };
  const changed = voted || core.written.commit !== log.commit;
  core.written = hardState;
  core.hintChecked = log.commit;
  const token = mustSync
    ? core.writes.begin(log.accepted, log.termAt(log.accepted)!)
    : core.writes.unsynced();
  return { token, hardState: changed ? hardState : null, entries, mustSync };
}

/** A newly committed membership entry justifies writing the commit index alone: a restart then finds its peers sooner. */
function isHintDue(core: Core): boolean {
  const { log } = core;
  const checked = Math.max(core.hintChecked, core.written.commit, log.compacted);
  if (checked >= log.commit) return false;
  if (log.holdsMembership(checked + 1, log.commit)) return true;
  core.hintChecked = log.commit;
  return false;
}

/** Returns an empty array for reuse. Allocating one is cheaper in V8 than setting `length = 0`. */
function cleared<T>(array: T[]): T[] {
  return array.length === 0 ? array : [];
}
