/**
 * Checks single steps against the rules of docs/consensus.md: vote grants, the quorums for
 * elections, commits and reads, and the changes that a message may cause.
 * It counts quorums independently of the core. A violation is found at its first step, long before
 * it could corrupt any state.
 */
import type { ProgressView } from '../../../../raft/contract.ts';
import { EntryKind, type LogIndex, type ReplicaId, type Term } from '../../../../wire/entry.ts';
import type { Membership } from '../../../../wire/membership.ts';
import { type Message, MessageType } from '../../../../wire/message.ts';
import { demand } from '../../contract.ts';
import type { VirtualReplica } from '../replica.ts';
import { FlowRules } from './flow.ts';

/** Whether `says` holds for a majority of both halves of a joint membership. */
export function agree(
  { voters, outgoing }: Membership,
  says: (replica: ReplicaId) => boolean,
): boolean {
  return [voters, outgoing].every((half) => {
    let yes = 0;
    for (const voter of half) if (says(voter)) yes++;
    return half.length === 0 || yes * 2 > half.length;
  });
}

interface Before {
  readonly term: Term;
  readonly commit: LogIndex;
  readonly last: LogIndex;
  readonly lastTerm: Term;
}

interface Leading {
  readonly key: string;
  readonly membership: Membership;
  ticks: number;
  readonly heard: Map<ReplicaId, number>;
}

export class StepRules {
  readonly flow: FlowRules = new FlowRules();
  readonly #replicas: Map<ReplicaId, VirtualReplica>;
  readonly #electionTicks: number;
  /** A logical clock over sends and read requests. */
  #now = 0;
  readonly #sentAt: WeakMap<Message, number> = new WeakMap();
  #before: Before | null = null;
  /** Whether a vote request may be granted, by voter, candidate, kind and term. */
  readonly #mayGrant: Map<string, boolean> = new Map();
  readonly #preVotes: Set<string> = new Set();
  readonly #votes: Map<string, ReplicaId> = new Map();
  /** Ticks since each follower heard from its leader. */
  readonly #silence: Map<ReplicaId, number> = new Map();
  /** Boots of replicas that have received `timeoutNow`. */
  readonly #forced: Set<string> = new Set();
  /** Send time of the newest heartbeat received, by leader, term and follower. */
  readonly #contacts: Map<string, number> = new Map();
  /** The highest announcement received, by follower and term. */
  readonly #announced: Map<string, LogIndex> = new Map();
  readonly #asked: Map<number, number> = new Map();
  /** Send time of each request for a read index, by follower and context. */
  readonly #requested: Map<string, number> = new Map();
  readonly #leading: Map<ReplicaId, Leading> = new Map();
  /** Restarts that replicas were notified of, by listener and peer. */
  readonly #knownBoots: Map<string, string> = new Map();

  constructor(replicas: Map<ReplicaId, VirtualReplica>, electionTicks: number) {
    this.#replicas = replicas;
    this.#electionTicks = electionTicks;
  }

  /** `listener` was notified that `peer` restarted. */
  restarted(listener: VirtualReplica, peer: VirtualReplica): void {
    this.#knownBoots.set(`${listener.id}/${peer.id}`, `${listener.boots}/${peer.boots}`);
    this.flow.restarted(listener, peer.id);
    const leading = this.#leading.get(listener.id);
    leading?.heard.set(peer.id, leading.ticks);
  }

  asked(context: number): void {
    this.#asked.set(context, ++this.#now);
  }

  /** Called before the core steps a message. */
  arriving(replica: VirtualReplica, message: Message): void {
    const { raft, id } = replica;
    const last = raft.lastIndex;
    const lastTerm = raft.termAt(last)!;
    this.#before = { term: raft.term, commit: raft.commit, last, lastTerm };
    const { type, from, term } = message;
    if (type === MessageType.vote || type === MessageType.preVote) {
      const upToDate =
        message.logTerm > lastTerm || (message.logTerm === lastTerm && message.index >= last);
      const may = upToDate && !replica.recovering && !this.#isLeased(replica, message);
      const key = `${id}/${from}/${type}/${term}`;
      this.#mayGrant.set(key, may || this.#mayGrant.get(key) === true);
    }
    if (type === MessageType.timeoutNow) this.#forced.add(`${id}/${replica.boots}`);
    if (type === MessageType.heartbeat) {
      const key = `${from}/${term}/${id}`;
      const sent = this.#sentAt.get(message) ?? 0;
      this.#contacts.set(key, Math.max(this.#contacts.get(key) ?? 0, sent));
      const announced = this.#announced.get(`${id}/${term}`) ?? 0;
      this.#announced.set(`${id}/${term}`, Math.max(announced, message.index));
    }
    if (type === MessageType.appendReply || type === MessageType.heartbeatReply) {
      const leading = this.#leading.get(id);
      leading?.heard.set(from, leading.ticks);
    }
  }

  /**
   * A follower that hears from its leader grants no other vote, except for a leadership transfer
   * (rule P3).
   */
  #isLeased({ raft, id }: VirtualReplica, { from, term, force }: Message): boolean {
    const heard = (this.#silence.get(id) ?? Number.POSITIVE_INFINITY) < this.#electionTicks;
    const follows = raft.role === 'follower' && raft.leader !== 0 && raft.leader !== from;
    return heard && follows && !force && term > raft.term;
  }

  /** Called after the core has stepped a message, before its effects. */
  arrived(replica: VirtualReplica, message: Message): void {
    this.flow.arrived(replica, message);
    const { raft, id } = replica;
    const { commit, term, last, lastTerm } = this.#before!;
    const { type } = message;
    const leads = type === MessageType.append || type === MessageType.heartbeat;
    if (leads && message.term === raft.term) this.#silence.set(id, 0);
    if (message.term < term) {
      const same = raft.lastIndex === last && raft.termAt(last) === lastTerm;
      demand(same, () => `${id} accepts entries of the old term ${message.term}`);
    }
    if (raft.commit === commit || this.#wasAnnounced(replica)) return;
    const vouched =
      type === MessageType.append ? message.index + message.entries.length : raft.commit;
    const announced = type === MessageType.appendReply ? raft.commit : message.commit;
    demand(
      raft.commit <= Math.max(commit, Math.min(vouched, announced)),
      () => `${id} commits ${raft.commit}, beyond what the message confirms (rule R2)`,
    );
    if (leads || type === MessageType.appendReply) return;
    const known = raft.termAt(message.commit) === message.hintTerm;
    demand(known, () => `${id} treats a different entry at ${message.commit} as committed`);
  }

  /** Whether a follower may have reached its commit index by counting itself (rule F2). */
  #wasAnnounced({ raft, id, recovering }: VirtualReplica): boolean {
    const announced = this.#announced.get(`${id}/${raft.term}`) ?? 0;
    return raft.commit <= announced && raft.termAt(raft.commit) === raft.term && !recovering;
  }

  /** The leader counts on one follower only if the two are a quorum of a settled membership (rule F3). */
  #checkPair({ raft, id, membership, options }: VirtualReplica, follower: ReplicaId): void {
    const isIntact = raft.progress().some((one) => one.replica === follower && !one.recovering);
    const isQuorum = agree(membership, (voter) => voter === id || voter === follower);
    demand(
      options.shortcuts && isIntact && isQuorum && !raft.isChangingMembers,
      () => `${id} takes itself and ${follower} for a quorum (rule F3)`,
    );
  }

  ticked(replica: VirtualReplica): void {
    this.flow.ticked(replica);
    const { id, raft, boots } = replica;
    this.#silence.set(id, (this.#silence.get(id) ?? 0) + 1);
    const { membership } = raft;
    if (raft.role !== 'leader') {
      this.#leading.delete(id);
      return;
    }
    const key = `${boots}/${raft.term}`;
    let leading = this.#leading.get(id);
    if (leading?.key !== key || leading.membership !== membership) {
      leading = { key, membership, ticks: 0, heard: new Map() };
      this.#leading.set(id, leading);
    }
    const since = ++leading.ticks - 3 * this.#electionTicks;
    const { heard } = leading;
    demand(
      since <= 0 || agree(membership, (voter) => voter === id || (heard.get(voter) ?? 0) >= since),
      () => `${id} remains leader without a quorum (rule P6)`,
    );
  }

  sent(message: Message): void {
    this.#sentAt.set(message, ++this.#now);
    const sender = this.#replicas.get(message.from);
    if (sender === undefined) return;
    const { type, from, to, term, reject } = message;
    const grants = type === MessageType.voteReply || type === MessageType.preVoteReply;
    if (grants && !reject) this.#granted(sender, message);
    if (type === MessageType.appendReply && reject) this.flow.refused(sender, message);
    if (type === MessageType.preVote) this.#campaigning(sender);
    if (type === MessageType.vote) this.#votes.set(`${from}/${term}`, from);
    if (type === MessageType.readIndex) this.#requested.set(`${from}/${message.read}`, this.#now);
    if (sender.raft.role !== 'leader') return;
    if (type === MessageType.readIndexReply && !reject) this.#checkReadIndex(sender, message);
    const progress = sender.raft.progress().find(({ replica }) => replica === to);
    if (progress === undefined) return;
    this.flow.sent(sender, message, progress);
    if (type === MessageType.heartbeat) {
      if (message.index > 0) this.#checkPair(sender, to);
      const announced = this.#announced.get(`${to}/${term}`) ?? 0;
      demand(
        message.hintIndex === 0 || message.hintIndex >= announced,
        () => `${from} lets ${to} recover without the announced entry ${announced} (rule F7)`,
      );
      const holds = message.commit <= progress.match;
      demand(
        holds,
        () => `${from} sends ${to} a commit index for entries that it may lack (rule R2)`,
      );
    }
    if (type === MessageType.timeoutNow) {
      const whole = progress.match === sender.raft.lastIndex;
      demand(whole, () => `${from} transfers leadership to ${to}, which lacks entries (rule T5)`);
    }
  }

  /** A follower's request counts as its confirmation, and other voters need a later heartbeat (rule F1). */
  #checkReadIndex({ id, membership, options }: VirtualReplica, { to, term, read }: Message): void {
    const requested = this.#requested.get(`${to}/${read}`) ?? 0;
    const confirms = (voter: ReplicaId): boolean =>
      voter === id ||
      (voter === to && options.shortcuts) ||
      (this.#contacts.get(`${id}/${term}/${voter}`) ?? 0) > requested;
    demand(
      agree(membership, confirms),
      () => `${id} grants ${to} a read without a quorum (rule F1)`,
    );
  }

  #granted({ id }: VirtualReplica, { type, to, term }: Message): void {
    const pre = type === MessageType.preVoteReply;
    const kind = pre ? MessageType.preVote : MessageType.vote;
    const may = this.#mayGrant.get(`${id}/${to}/${kind}/${term}`);
    demand(may === true, () => `${id} may not grant ${to} a vote in term ${term} (rules E2, P3)`);
    if (pre) this.#preVotes.add(`${id}/${to}/${term}`);
    else this.#votes.set(`${id}/${term}`, to);
  }

  #campaigning(replica: VirtualReplica): void {
    const { raft, id, applied } = replica;
    demand(!replica.stalled, () => `${id} campaigns with a stalled disk (rule P7)`);
    const entries = raft.entries(applied + 1, raft.commit, Number.POSITIVE_INFINITY);
    const pending = entries.some(({ kind }) => kind === EntryKind.membership);
    demand(!pending, () => `${id} campaigns with an unapplied membership change (rule E6)`);
  }

  /** After each step of `replica`; `committed` when its commit index moved, `role` when its role did. */
  stepped(
    replica: VirtualReplica,
    followers: readonly ProgressView[],
    { committed, role }: { readonly committed: boolean; readonly role: boolean },
  ): void {
    const { raft } = replica;
    if (role && raft.role === 'candidate') this.#checkPreVotes(replica);
    if (raft.role !== 'leader') return;
    // A candidate also learns of commits from vote responses.
    if (role) this.#checkVotes(replica);
    else if (committed) this.#checkCommit(replica);
    this.flow.stepped(replica, followers);
    for (const { replica: peer, match, recovering } of followers) {
      if (!recovering && match > 0) this.#checkMatch(replica, peer, match);
    }
  }

  /**
   * A replica raises its term only with a pre-vote quorum (rule P1), except for a leadership
   * transfer.
   */
  #checkPreVotes({ raft, id, boots, membership }: VirtualReplica): void {
    if (this.#forced.has(`${id}/${boots}`)) return;
    const would = (voter: ReplicaId): boolean =>
      voter === id || this.#preVotes.has(`${voter}/${id}/${raft.term}`);
    demand(
      agree(membership, would),
      () => `${id} campaigns in term ${raft.term} without a pre-vote quorum (rule P1)`,
    );
  }

  #checkVotes({ raft, id, disk, membership }: VirtualReplica): void {
    const { term } = raft;
    const own = disk.hardState.term === term && disk.hardState.vote === id;
    const voted = (voter: ReplicaId): boolean =>
      voter === id ? own : this.#votes.get(`${voter}/${term}`) === id;
    demand(agree(membership, voted), () => `${id} leads term ${term} without a quorum of votes`);
  }

  #checkCommit({ raft, id, membership }: VirtualReplica): void {
    const counted = new Map(
      raft.progress().map(({ replica, match, recovering }) => [replica, recovering ? 0 : match]),
    );
    const quorum = agree(membership, (voter) => (counted.get(voter) ?? 0) >= raft.commit);
    demand(quorum, () => `${id} commits ${raft.commit} without a quorum`);
    const own = raft.termAt(raft.commit) === raft.term;
    demand(own, () => `${id} commits ${raft.commit} of an earlier term by counting (rule E9)`);
  }

  /**
   * A follower holds the entry at its match index, unless it has moved to a newer term (rules D2,
   * R8).
   */
  #checkMatch(leader: VirtualReplica, peer: ReplicaId, match: LogIndex): void {
    const replica = this.#replicas.get(peer);
    const term = leader.raft.termAt(match);
    if (replica === undefined || term === null) return;
    const { disk, options } = replica;
    const knows =
      this.#knownBoots.get(`${leader.id}/${peer}`) === `${leader.boots}/${replica.boots}`;
    // In relaxed mode a power loss drops acknowledged entries, so the check waits until the leader
    // knows of the restart.
    if (options.relaxed && peer !== leader.id && !knows) return;
    if (options.relaxed && !replica.up) return;
    const newest = replica.up ? replica.raft.term : disk.hardState.term;
    if (newest > leader.raft.term) return;
    const held = options.relaxed
      ? match < replica.raft.firstIndex || replica.raft.termAt(match) === term
      : disk.holds(match, term);
    demand(
      held,
      () =>
        `${leader.id} records match index ${match} for ${peer}, which lacks that entry (rule R8)`,
    );
  }

  /**
   * A leader grants a read only after a quorum has received a heartbeat sent after the request
   * (rules L2, L4).
   */
  granted({ raft, id, membership }: VirtualReplica, context: number): void {
    if (raft.role !== 'leader') return;
    const asked = this.#asked.get(context)!;
    const lost = raft.progress().filter(({ recovering }) => recovering);
    const confirms = (voter: ReplicaId): boolean =>
      voter === id ||
      ((this.#contacts.get(`${id}/${raft.term}/${voter}`) ?? 0) > asked &&
        lost.every(({ replica }) => replica !== voter));
    demand(agree(membership, confirms), () => `${id} grants a read without a quorum (rule L2)`);
  }
}
