/**
 * Membership changes on the leader, one at a time. A new node joins as a learner and is promoted
 * when it has caught up. It replaces a lost replica with the same node id in one joint change
 * (rules M1, M3, M6, M10).
 */
import type { Raft } from '../../raft/contract.ts';
import { bestSuccessor } from '../../raft/successor.ts';
import { ENTRY_HEADER_BYTES, EntryKind, type LogIndex, type ReplicaId } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { LevelRange } from '../../wire/feature-level.ts';
import {
  BARS_FROM_LEVEL,
  type MemberChange,
  type MemberInfo,
  onlyVoter,
} from '../../wire/membership.ts';
import type { ConnectedNode } from '../snapshots/exchange.ts';
import { cannotTake } from '../snapshots/snapshot-installer.ts';
import { type FeatureLevels, levelRefusal, levelsOf } from './feature-levels.ts';

/** A learner this close to the commit index may be promoted. */
const PROMOTION_GAP = 64;
const BUSY = 'timed out waiting for another membership change';

type Done = (error: QuorliteError | null) => void;

/** A caller that waits for a change. */
interface Waiter {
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
  readonly done: Done;
}

/** The pending change of one replica. It exists while a caller waits for it. */
interface Task {
  readonly member: MemberInfo;
  waiters: Waiter[];
  /** The newest change that was proposed for it. */
  proposed?: MemberChange['type'];
}

export class MembershipManager {
  readonly #node: ConnectedNode & { readonly features: FeatureLevels };
  readonly #joining = new Map<ReplicaId, Task>();
  readonly #removing = new Map<ReplicaId, Task>();
  /** Index of the entry after the last joint membership; Infinity until it is appended. */
  #sealedAt: LogIndex = 0;

  constructor(node: ConnectedNode & { readonly features: FeatureLevels }) {
    this.#node = node;
  }

  get #raft(): Raft {
    return this.#node.replica.raft;
  }

  /** Handles a node's own request to join, which fails if an operator removed its id. */
  letIn(
    member: MemberInfo,
    voter: boolean,
    deadline: number,
    done: Done,
    levels: LevelRange,
  ): void {
    const { membership } = this.#raft;
    const isIn = membership.members.some(({ replica }) => replica === member.replica);
    if (isIn || !membership.barred?.includes(member.node)) {
      this.join(member, voter, deadline, done, levels);
      return;
    }
    const { node, url } = member;
    const add = `quorlite cluster add ${node}=${url || 'URL'}`;
    const what = `node ${node} was removed from the cluster: run ${add} to add it again`;
    done(new QuorliteError('NOT_READY', what));
  }

  /** Makes `member` a voter or a learner. */
  join(
    member: MemberInfo,
    voter: boolean,
    deadline: number,
    done: Done,
    levels?: LevelRange,
  ): void {
    this.#want(member, { voter, levels, deadline, done });
  }

  promote(member: MemberInfo, deadline: number, done: Done): void {
    this.#want(member, { voter: true, isPromotion: true, deadline, done });
  }

  #want(member: MemberInfo, waiter: Waiter): void {
    const refusal = this.#removing.has(member.replica)
      ? beingRemoved(member)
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
      return new QuorliteError('BAD_REQUEST', `${whose}: use another id and address`);
    }
    return null;
  }

  #isLive({ replica }: MemberInfo): boolean {
    return replica === this.#node.self || this.#node.peers.connected(replica) !== undefined;
  }

  #holders(node: number): MemberInfo[] {
    return this.#raft.membership.members.filter((member) => member.node === node);
  }

  /** Removes a member; the leader itself is removed by its successor (rule M8). */
  remove(node: number, deadline: number, done: Done): void {
    // Prefer the lost replica to the new one that is about to replace it.
    const holders = this.#holders(node);
    const holder = holders.find((one) => !this.#isLive(one)) ?? holders[0];
    if (!holder) {
      done(new QuorliteError('NOT_FOUND', `node ${node} is not a member of the cluster`));
      return;
    }
    const { voters } = this.#raft.membership;
    if (voters.length === 1 && voters[0] === holder.replica) {
      done(new QuorliteError('BAD_REQUEST', 'the last voter cannot be removed'));
      return;
    }
    if (holder.replica === this.#node.self) {
      this.#handOver(done);
      return;
    }
    addWaiter(this.#removing, holder, { deadline, done });
    // Otherwise it would rejoin as soon as it is removed.
    const joining = this.#joining.get(holder.replica);
    if (joining) end(this.#joining, joining, beingRemoved(holder));
    this.step();
  }

  #handOver(done: Done): void {
    const target = bestSuccessor(this.#raft);
    const refused = target === null ? 'not-caught-up' : this.#raft.transferLeadership(target);
    this.#node.replica.wake();
    done(
      refused === null
        ? new QuorliteError(
            'LEADER_CHANGED',
            'the leader is transferring leadership before it is removed',
          )
        : new QuorliteError('MEMBERSHIP_BUSY', 'no other voter is ready to become leader'),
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
      answer(this.#joining, task, ({ voter, isPromotion, levels, deadline }) => {
        if (isPromotion && !known(raft, task.member.replica)) return replaced(task.member);
        if (isMember(raft, task.member.replica, voter)) return null;
        return deadline <= now ? this.#notJoined(task) : this.#tooOld(task, levels);
      });
    }
    const isSealed = this.#seal(raft);
    for (const task of this.#removing.values()) {
      answer(this.#removing, task, ({ deadline }) => {
        if (isSealed && !known(raft, task.member.replica)) return null;
        return deadline <= now ? timedOut(task, BUSY) : undefined;
      });
    }
    if (raft.membership.outgoing.length === 0) this.#proposeNext(raft);
  }

  /**
   * Appends an empty entry after leaving a joint membership. The commit of the leave is synced only
   * with the next entry, and a replica that lost it would wait for votes of the old half (rule
   * M15). Returns false while a sole voter would still need the removed member.
   */
  #seal(raft: Raft): boolean {
    const { replica, self } = this.#node;
    if (raft.membership.outgoing.length > 0) this.#sealedAt = Infinity;
    else if (this.#sealedAt === Infinity) {
      const empty = new Uint8Array(ENTRY_HEADER_BYTES);
      const entry = replica.withRaft((core) => core.propose(empty, EntryKind.empty));
      if (typeof entry === 'string') return false;
      this.#sealedAt = entry.index;
      replica.applyWaiters.wait(entry.index, () => this.step());
    }
    const isAlone = onlyVoter(raft.membership) === self;
    return !isAlone || replica.stateMachine.applied.index >= this.#sealedAt;
  }

  /** Checked until the change is proposed, because the level may rise in the meantime (rule C8). */
  #tooOld(
    { member, proposed }: Task,
    advertised: LevelRange | undefined,
  ): QuorliteError | undefined {
    if (proposed || known(this.#raft, member.replica)) return undefined;
    const { peers, features } = this.#node;
    const hello = peers.connected(member.replica)?.peer.hello;
    const levels = hello ? levelsOf(hello) : advertised;
    const refusal = levels && levelRefusal(features.coming, member.node, levels);
    return refusal ? new QuorliteError('NOT_SUPPORTED', refusal) : undefined;
  }

  #notJoined(task: Task): QuorliteError {
    const { node, replica } = task.member;
    const refused = this.#node.peering?.sender.problemOf(replica);
    const isLearner = known(this.#raft, replica);
    const slow = isLearner ? `node ${node} did not catch up in time` : BUSY;
    const why = refused ? `${slow}; it ${cannotTake(refused)}` : slow;
    if (task.proposed !== 'learner' || !isLearner) return timedOut(task, why);
    const what = `${why}; it was added as a learner: repeat the request to make it a voter`;
    return new QuorliteError('TIMEOUT', what, { outcome: 'unknown' });
  }

  #proposeNext(raft: Raft): void {
    for (const task of this.#removing.values()) {
      // Older feature levels cannot bar a node id from rejoining.
      const bars = this.#node.replica.stateMachine.level >= BARS_FROM_LEVEL;
      this.#propose(
        [{ type: 'remove', replica: task.member.replica, ...(bars && { bars }) }],
        task,
      );
      return;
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
      const type = raft.membership.voters.includes(member.replica) ? 'voter' : 'learner';
      return [{ type, member: { ...member, url } }];
    }
    return null;
  }

  /** The URL that a replica advertises now; '' when it is not connected or cannot be dialled. */
  #advertised(replica: ReplicaId): string {
    const { self, options, peers } = this.#node;
    return replica === self ? options.url : (peers.connected(replica)?.peer.hello.url ?? '');
  }

  #changesFor(raft: Raft, { member, waiters }: Task): MemberChange[] | null {
    const voter = waiters.some((waiter) => waiter.voter);
    const lost = this.#holders(member.node).filter((one) => one.replica !== member.replica);
    const removals = lost.map(({ replica }) => ({ type: 'remove', replica }) as const);
    const { voters } = raft.membership;
    // A future voter replaces the lost replica when it is promoted. A learner replaces a lost
    // learner immediately.
    const replaces = !voter && lost.every(({ replica }) => !voters.includes(replica));
    if (!known(raft, member.replica)) {
      return [{ type: 'learner', member }, ...(replaces ? removals : [])];
    }
    if (!voter || !caughtUp(raft, member.replica)) return null;
    // The lost replica is back, so its node id is in use after all.
    if (lost.some((one) => this.#isLive(one))) return null;
    return [{ type: 'voter', member }, ...removals];
  }

  /** Fails all tasks. Callers retry on the next leader. */
  stop(error: QuorliteError): void {
    for (const tasks of [this.#joining, this.#removing]) {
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

function caughtUp(raft: Raft, replica: ReplicaId): boolean {
  const progress = raft.progress().find((one) => one.replica === replica);
  return progress?.active === true && progress.match + PROMOTION_GAP >= raft.commit;
}

function replaced({ node }: MemberInfo): QuorliteError {
  const what = `node ${node} was replaced or removed before it could be promoted: see quorlite cluster status`;
  return new QuorliteError('NOT_FOUND', what);
}

function beingRemoved({ node }: MemberInfo): QuorliteError {
  return new QuorliteError('NOT_READY', `node ${node} is being removed from the cluster`);
}

/** `why` is reported only if nothing was proposed. */
function timedOut({ proposed }: Task, why: string): QuorliteError {
  if (!proposed)
    return new QuorliteError('TIMEOUT', `${why}; nothing was changed: retry the request`);
  const what = 'the change was proposed but not committed in time; it may still take effect';
  return new QuorliteError('TIMEOUT', what, { outcome: 'unknown' });
}
