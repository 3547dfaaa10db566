/**
 * Raft's safety properties (dissertation, figure 3.2) and the durability rules, checked at every
 * step.
 */

import type { Entry, LogIndex, ReplicaId, Term } from '../../../../wire/entry.ts';
import { type Message, MessageType } from '../../../../wire/message.ts';
import { demand } from '../../contract.ts';
import { checksum, type VirtualReplica } from '../replica.ts';
import { bytesOf } from './flow.ts';
import { agree, type StepRules } from './steps.ts';

interface Committed {
  readonly term: Term;
  readonly sum: number;
  /** The term of the replica that first knew it to be committed. */
  readonly since: Term;
}

export class SafetyRules {
  readonly #replicas: Map<ReplicaId, VirtualReplica>;
  readonly #leaders: Map<Term, ReplicaId> = new Map();
  readonly #votes: Map<string, ReplicaId> = new Map();
  readonly #written: Map<string, { sum: number; previous: Term | null }> = new Map();
  readonly #hashes: Map<LogIndex, number> = new Map();
  readonly #commits: Map<VirtualReplica, { boot: number; commit: LogIndex }> = new Map();
  readonly #roles: Map<VirtualReplica, string> = new Map();
  readonly #rules: StepRules | null;
  /** Every entry that any replica knew to be committed, by index. */
  readonly committed: Committed[] = [{ term: 0, sum: 0, since: 0 }];

  /** Pass `rules` only if the caller reports every step to them. */
  constructor(replicas: Map<ReplicaId, VirtualReplica>, rules: StepRules | null = null) {
    this.#replicas = replicas;
    this.#rules = rules;
  }

  get lastCommitted(): LogIndex {
    return this.committed.length - 1;
  }

  /** After each step of `replica`. */
  observe(replica: VirtualReplica): void {
    if (!replica.up) return;
    const { raft } = replica;
    const role = this.#observeRole(replica);
    const seen = this.#commits.get(replica);
    const before = seen?.boot === replica.boots ? seen.commit : 0;
    demand(raft.commit >= before, () => `commit of ${replica.id} decreased`);
    if (raft.commit > before) {
      this.#commits.set(replica, { boot: replica.boots, commit: raft.commit });
      this.#observeCommit(replica, before);
    }
    const followers = raft.progress();
    for (const { match, next } of followers) {
      demand(match < next, () => `match ${match} < next ${next}`);
    }
    if (raft.role === 'leader') this.#observeBytes(replica);
    const committed = raft.commit > before && seen?.boot === replica.boots;
    this.#rules?.stepped(replica, followers, { committed, role });
  }

  #observeBytes({ raft }: VirtualReplica): void {
    const bytes = bytesOf(raft.entries(raft.commit + 1, raft.lastIndex, Number.POSITIVE_INFINITY));
    demand(raft.uncommittedBytes === bytes, `uncommitted ${raft.uncommittedBytes}, not ${bytes}`);
  }

  /** Election safety and leader completeness. Returns whether the role, term or boot changed. */
  #observeRole(replica: VirtualReplica): boolean {
    const { raft, id } = replica;
    const role = `${replica.boots}/${raft.term}/${raft.role}`;
    if (this.#roles.get(replica) === role) return false;
    this.#roles.set(replica, role);
    if (raft.role !== 'leader') return true;
    const other = this.#leaders.get(raft.term) ?? id;
    demand(other === id, () => `${other} and ${id} both lead term ${raft.term}`);
    this.#leaders.set(raft.term, id);
    for (let index = raft.firstIndex; index <= this.lastCommitted; index++) {
      const { term, since } = this.committed[index]!;
      // Delayed votes may still elect a leader in a past term.
      const held = since > raft.term || raft.termAt(index) === term;
      demand(held, () => `leader ${id} of term ${raft.term} lacks committed entry ${index}`);
    }
    return true;
  }

  /** Committed entries are the same everywhere, never change, and are durable on a quorum. */
  #observeCommit(replica: VirtualReplica, before: LogIndex): void {
    const { raft } = replica;
    const news = raft.commit > this.lastCommitted;
    for (let index = Math.max(before + 1, raft.firstIndex); index <= raft.commit; index++) {
      const [entry] = raft.entries(index, index, Number.POSITIVE_INFINITY);
      this.#commitEntry(replica, entry!);
    }
    if (!news) return;
    if (raft.role === 'leader') this.#checkQuorum(replica, raft.commit);
    else if (replica.options.shortcuts) this.#checkPair(replica, raft.commit);
  }

  #commitEntry(replica: VirtualReplica, entry: Entry): void {
    const { index, term } = entry;
    const sum = checksum(entry);
    const known = this.committed[index];
    if (known === undefined) {
      demand(index === this.committed.length, () => `commit ${index} leaves a gap`);
      this.committed.push({ term, sum, since: replica.raft.term });
      return;
    }
    const same = known.term === term && known.sum === sum;
    demand(same, () => `${replica.id} committed a different entry at ${index}`);
  }

  #checkQuorum(leader: VirtualReplica, index: LogIndex): void {
    // An acknowledgement from a boot that has since been lost may still count, because the leader
    // retains the entry.
    if ([...this.#replicas.values()].some((replica) => replica.recovering)) return;
    const term = leader.raft.termAt(index)!;
    const quorum = agree(leader.membership, (id) => {
      const replica = this.#replicas.get(id);
      return replica !== undefined && holds(replica, index, term);
    });
    demand(quorum, () => `${index} is committed without a durable quorum`);
  }

  /** A follower is the first to commit an entry only if both it and that term's leader have synced it (rule F2). */
  #checkPair(follower: VirtualReplica, index: LogIndex): void {
    const term = follower.raft.termAt(index)!;
    const leader = this.#replicas.get(this.#leaders.get(term) ?? 0);
    // The bootstrap entry has no leader. In relaxed mode, the leader may have lost the entry since.
    if (leader === undefined || leader.options.relaxed) return;
    // A leader that applies its own removal commits with the new voters, and steps down in the same step.
    if (leader === follower) return;
    demand(
      holds(follower, index, term) && holds(leader, index, term),
      () => `${follower.id} commits ${index} before it and its leader have synced it (rule F2)`,
    );
  }

  /** Log matching: one (index, term) has one content and one predecessor. */
  observeWrite(replica: VirtualReplica, entries: readonly Entry[]): void {
    for (const [at, entry] of entries.entries()) {
      const previous = entries[at - 1]?.term ?? replica.raft.termAt(entry.index - 1);
      const key = `${entry.index}/${entry.term}`;
      const known = this.#written.get(key);
      const sum = checksum(entry);
      demand(known === undefined || known.sum === sum, () => `two entries ${key}`);
      const matches = known?.previous == null || previous === null || known.previous === previous;
      demand(matches, () => `entry ${key} has two predecessors`);
      this.#written.set(key, { sum, previous: previous ?? known?.previous ?? null });
    }
  }

  /** A recovered replica holds every entry that was committed before its restart (rule D12). */
  observeRecovered({ disk, id }: VirtualReplica, floor: LogIndex): void {
    for (let index = disk.compacted.index + 1; index <= floor; index++) {
      const held = disk.termAt(index) === this.committed[index]!.term;
      demand(held, () => `${id} has finished recovery but lacks committed entry ${index}`);
    }
  }

  /** Equal state at equal index. */
  observeApply(replica: VirtualReplica, index: LogIndex): void {
    const hash = this.#hashes.get(index) ?? replica.hash;
    demand(hash === replica.hash, () => `state of ${replica.id} differs at ${index}`);
    this.#hashes.set(index, hash);
  }

  /**
   * Votes and acknowledgements are sent only when durable (rules E1, D2), and no replica votes
   * twice in a term.
   */
  observeSend(message: Message): void {
    this.#rules?.sent(message);
    const sender = this.#replicas.get(message.from);
    if (sender === undefined) return;
    const { disk } = sender;
    const { type, term, to, from } = message;
    const grants = type === MessageType.voteReply && !message.reject;
    if (grants || type === MessageType.vote) {
      const candidate = grants ? to : from;
      const voted = this.#votes.get(`${from}/${term}`) ?? candidate;
      demand(voted === candidate, () => `${from} votes twice in term ${term}`);
      this.#votes.set(`${from}/${term}`, candidate);
      const durable = disk.hardState.term > term || disk.hardState.vote === candidate;
      demand(disk.hardState.term >= term && durable, () => `vote of ${from} is not durable`);
    }
    if (type === MessageType.vote && !sender.options.relaxed) {
      demand(disk.last >= message.index, () => `candidate ${from} advertises unsynced entries`);
    }
    if (type === MessageType.appendReply && !message.reject && !sender.options.relaxed) {
      const durable = Math.max(disk.last, disk.checkpoint.index) >= message.index;
      demand(durable, () => `${from} acknowledges ${message.index} before it is durable`);
      demand(disk.hardState.term >= term, () => `${from} acknowledges in an unwritten term`);
    }
  }
}

function holds(replica: VirtualReplica, index: LogIndex, term: Term): boolean {
  if (replica.options.relaxed && replica.up) {
    return index < replica.raft.firstIndex || replica.raft.termAt(index) === term;
  }
  return replica.disk.holds(index, term);
}
