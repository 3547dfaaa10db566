/**
 * Membership changes on the leader, one at a time. A new node joins as a learner and is promoted
 * when it has caught up. It replaces a lost replica with the same node id in one joint change
 * (rules M1, M3, M6, M10). A change that an operator requests must leave a reachable majority.
 */
import type { Raft } from '../../raft/contract.ts';
import { bestSuccessor } from '../../raft/successor.ts';
import { CATCHING_UP } from '../../util/catching-up.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { ENTRY_HEADER_BYTES, EntryKind, type LogIndex, type ReplicaId } from '../../wire/entry.ts';
import type { LevelRange } from '../../wire/feature-level.ts';
import { type MemberChange, type MemberInfo, onlyVoter } from '../../wire/membership.ts';
import type { MemberRequest } from '../contract.ts';
import type { Node } from '../node.ts';
import { cannotTake } from '../snapshots/cannot-take.ts';
import { transferAfterTransactions } from '../transactions/grace.ts';
import { levelRefusal } from './feature-levels.ts';
import { keepsMajority, majorityRefusal, type PlannedChange } from './majority.ts';
import { databasesRefusal } from './single-database.ts';

/** A learner this close to the commit index, apart from the entries in transit, may be promoted. */
const PROMOTION_GAP = 64;
/** A member that has received nothing for this long is no longer catching up. */
const STALLED_MS = 10_000;
const BUSY = 'timed out waiting for another membership change';
export const UNCONFIRMED = 'timed out waiting for a majority of the voters to respond';

type Done = (error: QuorliteError | null) => void;

/** A caller that waits for a change. */
export interface Waiter {
  /** For a join: the member should become a voter. */
  readonly voter?: boolean;
  /**
   * Applies only to an existing member. One that was removed in the meantime is not added again.
   */
  readonly isPromotion?: boolean;
  /** For a join: the feature levels that the member supports. */
  readonly levels?: LevelRange | undefined;
  /** Monotonic time after which nothing is proposed for this caller. */
  readonly deadline: number;
  /**
   * When the request arrived, if its result must have a reachable majority. Absent for a forced
   * change and for a node's own request.
   */
  readonly checkedSince?: number | undefined;
  readonly done: Done;
}

/** The pending change of one replica. It exists while a caller waits for it. */
interface Task {
  readonly member: MemberInfo;
  waiters: Waiter[];
  /** The newest change that was proposed for it. */
  proposed?: MemberChange['type'];
  /** For a join: the member's last known index, and when it last received data that the change waits for. */
  match?: LogIndex;
  progressAt?: number;
}

export class MembershipManager {
  readonly #node: Node;
  readonly #joining = new Map<ReplicaId, Task>();
  readonly #removing = new Map<ReplicaId, Task>();
  readonly #demoting = new Map<ReplicaId, Task>();
  /** Index of the entry after the last joint membership; Infinity until it is appended. */
  #sealedAt: LogIndex = 0;
  /** The old voters of the last joint membership that this node saw in its current leadership. */
  #outgoing: readonly ReplicaId[] | null = null;

  constructor(node: Node) {
    this.#node = node;
  }

  get #raft(): Raft {
    return this.#node.replica.raft;
  }

  /**
   * The old voters, until the entry after a joint membership is applied; otherwise null. Before that, this leader may be
   * the only one to know that the joint membership has ended.
   */
  get votersBeforeChange(): readonly ReplicaId[] | null {
    return this.#node.replica.stateMachine.applied.index < this.#sealedAt ? this.#outgoing : null;
  }

  /**
   * Handles a node's own request to join. It fails if an operator removed the node's id, and yields
   * no vote if an operator demoted it.
   */
  letIn(
    member: MemberInfo,
    voter: boolean,
    deadline: number,
    done: Done,
    levels: LevelRange,
  ): void {
    const wasDemoted = this.#wasDemoted(member.node);
    if (wasDemoted || !this.#raft.membership.barred?.includes(member.node)) {
      this.join(member, { voter: voter && !wasDemoted, levels, deadline, done });
      return;
    }
    const { node, url } = member;
    const add = `quorlite cluster add ${node}=${url || 'URL'}`;
    const what = `node ${node} was removed from the cluster: run ${add} to add it again`;
    done(new QuorliteError('NOT_READY', what));
  }

  /** Makes `member` a voter or a learner. */
  join(member: MemberInfo, waiter: Waiter): void {
    const refusal =
      this.#removing.has(member.replica) || this.#demoting.has(member.replica)
        ? isLeaving(member)
        : this.#refuseJoin(member);
    if (refusal) {
      waiter.done(refusal);
      return;
    }
    addWaiter(this.#joining, member, waiter);
    this.step();
  }

  /** Whether a join or promotion of this replica is pending. */
  awaits(replica: ReplicaId): boolean {
    return this.#joining.has(replica);
  }

  #refuseJoin({ node, replica }: MemberInfo): QuorliteError | null {
    const holder = this.#holders(node).find((one) => one.replica !== replica && this.#isLive(one));
    if (!holder) return null;
    return new QuorliteError(
      'CONFIG_INVALID',
      `node id ${node} is in use by a running node at ${holder.url || 'another address'}: give the new node another id`,
    );
  }

  /** Rejects adding `node` at `url` if a live member has the id or the URL, but not both. */
  refuseAddress(node: number, url: string): QuorliteError | null {
    for (const member of this.#raft.membership.members) {
      if ((member.node === node) === (member.url === url) || !this.#isLive(member)) continue;
      const whose = `node ${member.node} is a member at ${member.url || 'another address'}`;
      return badRequest(`${whose}: use another id and address`);
    }
    return null;
  }

  #isLive({ replica }: MemberInfo): boolean {
    return replica === this.#node.self || this.#node.peers.connected(replica) !== undefined;
  }

  #holders(node: number): MemberInfo[] {
    return this.#raft.membership.members.filter((member) => member.node === node);
  }

  /** The member that a request names. Throws `NOT_FOUND`. */
  member(node: number): MemberInfo {
    const [member] = this.#holders(node);
    if (member) return member;
    throw new QuorliteError('NOT_FOUND', `node ${node} is not a member of the cluster`);
  }

  /** The change that a request would make. Throws if the request is invalid. */
  plan(request: MemberRequest): PlannedChange {
    if (request.op === 'removeMember' || request.op === 'demote') {
      return withoutVote(this.#leaver(request));
    }
    if (request.op === 'promote') return this.#plannedPromotion(this.member(request.id));
    const { id: node, url, voter } = request;
    const refusal = this.refuseAddress(node, url);
    if (refusal) throw refusal;
    // A node that is not connected yet has no known replica id.
    const replica = this.#holders(node).find((one) => this.#isLive(one))?.replica ?? 0;
    return { changes: voter ? this.#promotion({ replica, node, url }) : [], expected: replica };
  }

  /** A learner that is catching up or hibernating may be slow to respond. */
  #plannedPromotion(member: MemberInfo): PlannedChange {
    const { replica } = member;
    const isExpected = this.#isLive(member) || this.#node.sleepers.helloOf(replica) !== undefined;
    return { changes: this.#promotion(member), expected: isExpected ? replica : undefined };
  }

  /** The replica to remove or demote. Throws if the request is invalid. */
  #leaver({ op, id }: MemberRequest): MemberInfo {
    const { voters } = this.#raft.membership;
    const isDemotion = op === 'demote';
    // Prefer the lost replica to the new one that is about to replace it.
    const member =
      this.#holders(id).find((one) =>
        isDemotion ? voters.includes(one.replica) : !this.#isLive(one),
      ) ?? this.member(id);
    if (voters.length > 1 || voters[0] !== member.replica) return member;
    const what = `the last voter cannot be ${isDemotion ? 'demoted' : 'removed'}`;
    throw badRequest(what);
  }

  /** Removes or demotes a member. The leader leaves that to its successor (rule M8). */
  leave(request: MemberRequest, waiter: Waiter): void {
    const member = this.#leaver(request);
    const tasks = request.op === 'demote' ? this.#demoting : this.#removing;
    addWaiter(tasks, member, waiter);
    // Otherwise it would rejoin as soon as it has left.
    const joining = this.#joining.get(member.replica);
    if (joining) end(this.#joining, joining, isLeaving(member));
    this.step();
  }

  /** Starts a leadership transfer once a successor is ready. The callers then retry on it. */
  #handOver(tasks: Map<ReplicaId, Task>, task: Task): void {
    const target = bestSuccessor(this.#raft);
    if (target === null || transferAfterTransactions(this.#node.replica, target) !== null) return;
    end(
      tasks,
      task,
      new QuorliteError('LEADER_CHANGED', 'the leader is transferring leadership first'),
    );
  }

  /**
   * Completes finished tasks and proposes the next change. Called on ticks and after membership
   * changes.
   */
  step(): void {
    const raft = this.#raft;
    if (raft.role !== 'leader') {
      this.stop(new QuorliteError('NOT_LEADER', 'this node is not the leader'));
      return;
    }
    const now = this.#node.now();
    for (const task of this.#joining.values()) {
      this.#watchProgress(task, now);
      answer(this.#joining, task, ({ voter, isPromotion, levels, deadline, checkedSince }) => {
        if (isPromotion && !known(raft, task.member.replica)) return replaced(task.member);
        if (isMember(raft, task.member.replica, voter)) return null;
        const since = isPromotion ? checkedSince : undefined;
        const refusal = this.#refusal(task, this.#plannedPromotion(task.member), since);
        if (refusal) return refusal;
        return deadline <= now ? this.#notJoined(task) : this.#tooOld(task, levels);
      });
    }
    const isSealed = this.#seal(raft);
    for (const task of this.#removing.values()) {
      answer(this.#removing, task, (waiter) =>
        isSealed && !known(raft, task.member.replica) ? null : this.#notLeft(task, waiter),
      );
    }
    for (const task of this.#demoting.values()) {
      answer(this.#demoting, task, (waiter) => {
        if (!known(raft, task.member.replica)) return replaced(task.member);
        return isSealed && isDemoted(raft, task.member) ? null : this.#notLeft(task, waiter);
      });
    }
    const mayPropose = raft.membership.outgoing.length === 0 && !this.#node.replica.isBelowFloor;
    if (mayPropose) this.#proposeNext(raft);
  }

  /**
   * Appends an empty entry after leaving a joint membership. The commit of the leave is synced only
   * with the next entry, and a replica that lost it would wait for votes of the old half (rule
   * M15). Returns false while a sole voter would still need the removed member.
   */
  #seal(raft: Raft): boolean {
    const { replica, self } = this.#node;
    if (raft.membership.outgoing.length > 0) {
      this.#sealedAt = Infinity;
      this.#outgoing = raft.membership.outgoing;
    } else if (this.#sealedAt === Infinity) {
      const empty = new Uint8Array(ENTRY_HEADER_BYTES);
      const entry = replica.withRaft((core) => core.propose(empty, EntryKind.empty));
      if (typeof entry === 'string') return false;
      this.#sealedAt = entry.index;
      replica.applyWaiters.wait(entry.index, () => this.step());
    }
    const isAlone = onlyVoter(raft.membership) === self;
    return !isAlone || replica.stateMachine.applied.index >= this.#sealedAt;
  }

  /** Checked until the change is proposed, because the level or engine may change in the meantime (rule C8). */
  #tooOld(
    { member, proposed }: Task,
    advertised: LevelRange | undefined,
  ): QuorliteError | undefined {
    if (proposed || known(this.#raft, member.replica)) return undefined;
    const { peers, featureLevels } = this.#node;
    const hello = peers.connected(member.replica)?.peer.hello;
    const levels = hello?.levels ?? advertised;
    const refusal = levels && levelRefusal(featureLevels.coming, member.node, levels);
    const reason = refusal ?? databasesRefusal(this.#node, hello);
    return reason
      ? new QuorliteError('NOT_SUPPORTED', reason)
      : this.#node.engines.joinRefusal(member);
  }

  #watchProgress(task: Task, now: number): void {
    const { replica } = task.member;
    const progress = this.#raft.progress().find((one) => one.replica === replica);
    const match = progress?.match ?? 0;
    const isMoving = match > (task.match ?? match) || this.#node.timeouts.movingLink(replica);
    // A member that lacks only a few large entries is promoted, and the joint membership waits for them.
    const isAwaited =
      progress?.state === 'snapshot' ||
      this.#raft.membership.outgoing.length > 0 ||
      !caughtUp(this.#node, replica);
    if (isMoving && isAwaited) task.progressAt = now;
    task.match = match;
  }

  #notJoined(task: Task): QuorliteError {
    const { node, replica } = task.member;
    const refused = this.#node.peering?.sender.problemOf(replica);
    const isLearner = known(this.#raft, replica);
    const slow = isLearner ? `node ${node} did not catch up in time` : BUSY;
    const why = refused ? `${slow}; it ${cannotTake(refused)}` : slow;
    const isMoving = this.#node.now() - (task.progressAt ?? -Infinity) < STALLED_MS;
    const suffix = isMoving && !refused ? CATCHING_UP : '';
    if (task.proposed !== 'learner' || !isLearner) return timedOut(task, why, suffix);
    const what = `${why}; it was added as a learner: repeat the request to make it a voter${suffix}`;
    return new QuorliteError('TIMEOUT', what, { outcome: 'unknown' });
  }

  /** Why a removal or demotion has failed; undefined while it may still succeed. */
  #notLeft(task: Task, { deadline, checkedSince }: Waiter): QuorliteError | undefined {
    const planned = withoutVote(task.member);
    const refusal = this.#refusal(task, planned, checkedSince);
    if (refusal || deadline > this.#node.now()) return refusal;
    if (!this.#isSafe(task, planned)) return timedOut(task, UNCONFIRMED);
    return task.member.replica === this.#node.self
      ? new QuorliteError('MEMBERSHIP_BUSY', 'no other voter is ready to become leader')
      : timedOut(task, BUSY);
  }

  #refusal(
    { proposed }: Task,
    planned: PlannedChange,
    since: number | undefined,
  ): QuorliteError | undefined {
    return proposed || since === undefined
      ? undefined
      : majorityRefusal(this.#node, planned, since);
  }

  /** Checked right before the proposal, because an earlier change may have used up the margin. */
  #isSafe({ waiters }: Task, planned: PlannedChange): boolean {
    return waiters.some(
      ({ voter, checkedSince: since }) =>
        voter !== false && (since === undefined || keepsMajority(this.#node, planned, since)),
    );
  }

  #proposeNext(raft: Raft): void {
    for (const tasks of [this.#removing, this.#demoting]) {
      for (const task of tasks.values()) {
        const { member } = task;
        const isDemotion = tasks === this.#demoting;
        const isDone = isDemotion ? isDemoted(raft, member) : !known(raft, member.replica);
        if (isDone || !this.#isSafe(task, withoutVote(member))) continue;
        const { replica } = member;
        if (replica === this.#node.self) this.#handOver(tasks, task);
        else if (isDemotion) this.#propose([{ type: 'learner', member, bars: true }], task);
        else this.#propose([{ type: 'remove', replica, bars: true }], task);
        return;
      }
    }
    for (const task of this.#joining.values()) {
      const changes = this.#changesFor(raft, task);
      if (changes === null) continue;
      this.#propose(changes, task);
      return;
    }
    const moved = this.#movedMember(raft);
    if (moved) this.#propose(moved);
  }

  #propose(changes: MemberChange[], task?: Task): void {
    const entry = this.#node.replica.withRaft((core) =>
      core.proposeMembership({ type: 'change', changes }),
    );
    if (task && typeof entry !== 'string') task.proposed = changes[0]!.type;
  }

  /** Updates a member that advertises a new URL. The URL is not part of its identity (rule M12). */
  #movedMember(raft: Raft): MemberChange[] | null {
    for (const member of raft.membership.members) {
      const url = this.#advertised(member.replica);
      if (url === '' || url === member.url) continue;
      const moved = { ...member, url };
      const votes = raft.membership.voters.includes(member.replica);
      return [votes ? { type: 'voter', member: moved } : this.#asLearner(moved)];
    }
    return null;
  }

  /** The URL that a replica advertises now; '' when it is not connected or cannot be dialled. */
  #advertised(replica: ReplicaId): string {
    const { self, options, peers } = this.#node;
    return replica === self ? options.url : (peers.connected(replica)?.peer.hello.url ?? '');
  }

  #changesFor(raft: Raft, task: Task): MemberChange[] | null {
    const { member, waiters } = task;
    const voter = waiters.some((waiter) => waiter.voter);
    const lost = this.#lostReplicas(member);
    const { voters } = raft.membership;
    // A future voter replaces the lost replica when it is promoted. A learner replaces a lost
    // learner immediately.
    const replaces = !voter && lost.every(({ replica }) => !voters.includes(replica));
    if (!known(raft, member.replica)) {
      if (!this.#node.engines.canReplay(member)) return null;
      return [this.#asLearner(member), ...(replaces ? lost.map(removal) : [])];
    }
    if (!voter || !caughtUp(this.#node, member.replica)) return null;
    // The lost replica is back, so its node id is in use after all.
    if (lost.some((one) => this.#isLive(one))) return null;
    const changes = this.#promotion(member);
    return this.#isSafe(task, { changes }) ? changes : null;
  }

  /** The other replicas with the same node id. */
  #lostReplicas({ node, replica }: MemberInfo): MemberInfo[] {
    return this.#holders(node).filter((one) => one.replica !== replica);
  }

  #promotion(member: MemberInfo): MemberChange[] {
    const removals = this.#lostReplicas(member).map(removal);
    return [{ type: 'voter', member }, ...removals];
  }

  /** A demoted node stays demoted when its address or its replica changes. */
  #asLearner(member: MemberInfo): MemberChange {
    return { type: 'learner', member, ...(this.#wasDemoted(member.node) && { bars: true }) };
  }

  #wasDemoted(node: number): boolean {
    return this.#holders(node).length > 0 && this.#raft.membership.barred?.includes(node) === true;
  }

  /** Fails all tasks. Callers retry on the next leader. */
  stop(error: QuorliteError): void {
    this.#outgoing = null;
    for (const tasks of [this.#joining, this.#removing, this.#demoting]) {
      for (const task of [...tasks.values()]) end(tasks, task, error);
    }
  }
}

function addWaiter(tasks: Map<ReplicaId, Task>, member: MemberInfo, waiter: Waiter): void {
  const task = tasks.get(member.replica) ?? { member, waiters: [] };
  task.waiters.push(waiter);
  tasks.set(member.replica, task);
}

/** Completes the callers that have a `verdict`, and deletes the task when none are left. */
function answer(
  tasks: Map<ReplicaId, Task>,
  task: Task,
  verdict: (waiter: Waiter) => QuorliteError | null | undefined,
): void {
  const judged = task.waiters.map((waiter) => [waiter, verdict(waiter)] as const);
  task.waiters = judged.filter(([, error]) => error === undefined).map(([waiter]) => waiter);
  if (task.waiters.length === 0) tasks.delete(task.member.replica);
  for (const [{ done }, error] of judged) if (error !== undefined) done(error);
}

/** Fails all callers of a task. A change that was proposed may still take effect. */
function end(tasks: Map<ReplicaId, Task>, task: Task, error: QuorliteError): void {
  const { code, message } = error;
  const reported = task.proposed ? new QuorliteError(code, message, { outcome: 'unknown' }) : error;
  answer(tasks, task, () => reported);
}

function isMember(raft: Raft, replica: ReplicaId, mustVote = false): boolean {
  const { voters, outgoing, learners } = raft.membership;
  if (outgoing.length > 0) return false;
  return voters.includes(replica) || (!mustVote && learners.includes(replica));
}

function known(raft: Raft, replica: ReplicaId): boolean {
  const { voters, outgoing, learners } = raft.membership;
  return [voters, outgoing, learners].some((ids) => ids.includes(replica));
}

function isDemoted({ membership }: Raft, { replica, node }: MemberInfo): boolean {
  return membership.learners.includes(replica) && membership.barred?.includes(node) === true;
}

function removal({ replica }: MemberInfo): MemberChange {
  return { type: 'remove', replica };
}

/** A removal and a demotion leave the same voters. */
function withoutVote(member: MemberInfo): PlannedChange {
  return { changes: [removal(member)] };
}

function caughtUp({ replica: { raft }, peering }: Node, replica: ReplicaId): boolean {
  const progress = raft.progress().find((one) => one.replica === replica);
  if (progress?.active !== true) return false;
  const expected = peering?.transfers.expectedMatch(raft, replica) ?? raft.commit;
  return progress.match + PROMOTION_GAP >= expected;
}

function replaced({ node }: MemberInfo): QuorliteError {
  const what = `node ${node} was replaced or removed in the meantime: see quorlite cluster status`;
  return new QuorliteError('NOT_FOUND', what);
}

function isLeaving({ node }: MemberInfo): QuorliteError {
  return new QuorliteError('NOT_READY', `node ${node} is being removed or demoted`);
}

/** `why` is reported only if nothing was proposed. */
function timedOut({ proposed }: Task, why: string, suffix = ''): QuorliteError {
  if (!proposed)
    return new QuorliteError('TIMEOUT', `${why}; nothing was changed: retry the request${suffix}`);
  const what = `the change was proposed but not committed in time; it may still take effect${suffix}`;
  return new QuorliteError('TIMEOUT', what, { outcome: 'unknown' });
}
