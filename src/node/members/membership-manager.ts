/**
 * How far a new member must have caught up before it votes, and why one is refused that wants to join, come back or
 * leave. The leader carries out one change at a time: a newcomer learns first, is promoted when it has caught up, and
 * takes the place of a lost replica of the same number in one joint change (rules M1, M3, M6, M10).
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
import { cannotTake } from '../snapshots/cannot-take.ts';
import type { ConnectedNode } from '../snapshots/exchange.ts';
import { type FeatureLevels, levelRefusal, levelsOf } from './feature-levels.ts';

/** A learner this close to the commit index may be promoted. */
const PROMOTION_GAP = 64;
/** Why nothing could be proposed. */
const BUSY = 'timed out waiting for another membership change';

type Done = (error: QuorliteError | null) => void;

/** Somebody who waits for a change. */
interface Asker {
  /** Of a join: the member is to vote. */
  readonly voter?: boolean;
  /** Only a member is meant: one that is gone by its turn is not added again. */
  readonly isPromotion?: boolean;
  /** Of a join: what the member has said that it can apply. */
  readonly levels?: LevelRange | undefined;
  /** By this node's monotonic clock: from then on nothing is proposed for it. */
  readonly deadline: number;
  readonly done: Done;
}

/** What is wanted of one replica, for as long as somebody waits for it. */
interface Task {
  readonly member: MemberInfo;
  askers: Asker[];
  /** The newest change that was proposed for it. */
  proposed?: MemberChange['type'];
}

/** Joins and removals in progress on the leader. */
export class MembershipManager {
  readonly #node: ConnectedNode & { readonly features: FeatureLevels };
  readonly #joining = new Map<ReplicaId, Task>();
  readonly #removing = new Map<ReplicaId, Task>();
  /** The entry behind the last joint membership; Infinity until it is appended. */
  #sealedAt: LogIndex = 0;

  constructor(node: ConnectedNode & { readonly features: FeatureLevels }) {
    this.#node = node;
  }

  get #raft(): Raft {
    return this.#node.replica.raft;
  }

  /** Makes somebody who asks for it a voter or a learner, unless its number was taken out; `done` when it is one. */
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

  /** Makes `member` a voter or a learner; `done` when it is one. */
  join(
    member: MemberInfo,
    voter: boolean,
    deadline: number,
    done: Done,
    levels?: LevelRange,
  ): void {
    this.#want(member, { voter, levels, deadline, done });
  }

  /** Makes a member a voter. */
  promote(member: MemberInfo, deadline: number, done: Done): void {
    this.#want(member, { voter: true, isPromotion: true, deadline, done });
  }

  #want(member: MemberInfo, asker: Asker): void {
    const refusal = this.#removing.has(member.replica)
      ? beingRemoved(member)
      : this.#refuseJoin(member);
    if (refusal) {
      asker.done(refusal);
      return;
    }
    addAsker(this.#joining, member, asker);
    this.step();
  }

  /** Whether a replica is to become a member, or a voter, and has not caught up yet. */
  awaits(replica: ReplicaId): boolean {
    return this.#joining.has(replica);
  }

  #refuseJoin({ node, replica }: MemberInfo): QuorliteError | null {
    const holder = this.#holders(node).find((one) => one.replica !== replica && this.#lives(one));
    if (!holder) return null;
    return new QuorliteError(
      'CONFIG_INVALID',
      `node id ${node} is in use by a running node at ${holder.url || 'another address'}: give the new node another id`,
    );
  }

  /** What speaks against adding `node` at `url`: a live member that has one of the two, but not the other. */
  refuseAddress(node: number, url: string): QuorliteError | null {
    for (const member of this.#raft.membership.members) {
      if ((member.node === node) === (member.url === url) || !this.#lives(member)) continue;
      const whose = `node ${member.node} is a member at ${member.url || 'another address'}`;
      return new QuorliteError('BAD_REQUEST', `${whose}: use another id and address`);
    }
    return null;
  }

  #lives({ replica }: MemberInfo): boolean {
    return replica === this.#node.self || this.#node.peers.connected(replica) !== undefined;
  }

  #holders(node: number): MemberInfo[] {
    return this.#raft.membership.members.filter((member) => member.node === node);
  }

  /** Removes a member; the leader itself is removed by its successor (rule M8). */
  remove(node: number, deadline: number, done: Done): void {
    // The replica that a newcomer is about to replace goes first.
    const holders = this.#holders(node);
    const holder = holders.find((one) => !this.#lives(one)) ?? holders[0];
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
    addAsker(this.#removing, holder, { deadline, done });
    // Else it would be let in again as soon as it is out.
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

  /** Proposes the next change that is due and answers what is in force. Called on ticks and after changes. */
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
   * Appends an entry behind a joint membership that was left: that it was is synced only with the next one, and who lost it
   * waits for the votes of the old half (rule M15). False while the only voter would still need the one that was removed.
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

  /** Asked until it is proposed: the level may rise while it waits (rule C8). */
  #tooOld({ member, proposed }: Task, said: LevelRange | undefined): QuorliteError | undefined {
    if (proposed || known(this.#raft, member.replica)) return undefined;
    const { peers, features } = this.#node;
    const hello = peers.connected(member.replica)?.peer.hello;
    const levels = hello ? levelsOf(hello) : said;
    const refusal = levels && levelRefusal(features.coming, member.node, levels);
    return refusal ? new QuorliteError('NOT_SUPPORTED', refusal) : undefined;
  }

  #notJoined(task: Task): QuorliteError {
    const { node, replica } = task.member;
    const refused = this.#node.company?.sender.problemOf(replica);
    const isLearner = known(this.#raft, replica);
    const slow = isLearner ? `node ${node} did not catch up in time` : BUSY;
    const why = refused ? `${slow}; it ${cannotTake(refused)}` : slow;
    if (task.proposed !== 'learner' || !isLearner) return timedOut(task, why);
    const what = `${why}; it was added as a learner: repeat the request to make it a voter`;
    return new QuorliteError('TIMEOUT', what, { outcome: 'unknown' });
  }

  #proposeNext(raft: Raft): void {
    for (const task of this.#removing.values()) {
      // Whether all members can apply that a number is barred.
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

  /** A member that advertises another address than the one that is known: data about it, not its identity (rule M12). */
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

  #changesFor(raft: Raft, { member, askers }: Task): MemberChange[] | null {
    const voter = askers.some((asker) => asker.voter);
    const lost = this.#holders(member.node).filter((one) => one.replica !== member.replica);
    const removals = lost.map(({ replica }) => ({ type: 'remove', replica }) as const);
    const { voters } = raft.membership;
    // Who shall vote replaces the lost replica when it is promoted; a learner that replaces a learner, at once.
    const replaces = !voter && lost.every(({ replica }) => !voters.includes(replica));
    if (!known(raft, member.replica)) {
      return [{ type: 'learner', member }, ...(replaces ? removals : [])];
    }
    if (!voter || !caughtUp(raft, member.replica)) return null;
    // The lost one came back: its number is taken after all.
    if (lost.some((one) => this.#lives(one))) return null;
    return [{ type: 'voter', member }, ...removals];
  }

  /** Ends all tasks; whoever asked asks the next leader. */
  stop(error: QuorliteError): void {
    for (const tasks of [this.#joining, this.#removing]) {
      for (const task of [...tasks.values()]) end(tasks, task, error);
    }
  }
}

function addAsker(tasks: Map<ReplicaId, Task>, member: MemberInfo, asker: Asker): void {
  const task = tasks.get(member.replica) ?? { member, askers: [] };
  task.askers.push(asker);
  tasks.set(member.replica, task);
}

/** Answers those who wait for `task` and have a `verdict`; the task ends with the last of them. */
function answer(
  tasks: Map<ReplicaId, Task>,
  task: Task,
  verdict: (asker: Asker) => QuorliteError | null | undefined,
): void {
  const judged = task.askers.map((asker) => [asker, verdict(asker)] as const);
  task.askers = judged.filter(([, error]) => error === undefined).map(([asker]) => asker);
  if (task.askers.length === 0) tasks.delete(task.member.replica);
  for (const [{ done }, error] of judged) if (error !== undefined) done(error);
}

/** Answers all with `error`; what was proposed may take effect all the same. */
function end(tasks: Map<ReplicaId, Task>, task: Task, error: QuorliteError): void {
  const { code, message } = error;
  const told = task.proposed ? new QuorliteError(code, message, { outcome: 'unknown' }) : error;
  answer(tasks, task, () => told);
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

/** `why` nothing was proposed, if that is so. */
function timedOut({ proposed }: Task, why: string): QuorliteError {
  if (!proposed)
    return new QuorliteError('TIMEOUT', `${why}; nothing was changed: retry the request`);
  const what = 'the change was proposed but not committed in time; it may still take effect';
  return new QuorliteError('TIMEOUT', what, { outcome: 'unknown' });
}
