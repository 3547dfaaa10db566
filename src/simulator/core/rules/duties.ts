/**
 * What a core owes at once, and not with the next tick or heartbeat. That is handing over (rule T5), the answer to a snapshot (S7),
 * telling a leader of an old term (P4), stepping down when its disk hangs (P7), refusing what it has no room for (R12).
 * Something later mostly makes up for each, so that hardly a wrong state ever shows a mistake here.
 */
import type { Raft } from '../../../raft/contract.ts';
import type { LogIndex, ReplicaId, Term } from '../../../wire/entry.ts';
import { type Message, MessageType } from '../../../wire/message.ts';
import type { VirtualReplica } from '../replica.ts';
import { demand } from './demand.ts';

interface Transfer {
  readonly to: ReplicaId;
  readonly term: Term;
  ticks: number;
  asked: boolean;
}

/** The duties of one boot of one replica; throws when one is neglected. */
export class Duties {
  readonly #replica: VirtualReplica;
  #transfer: Transfer | null = null;
  /** The term whose leader it follows in a session; 0 for none. */
  #fedIn: Term = 0;
  /** What it is to acknowledge for a snapshot; 0 for nothing. */
  #unanswered: LogIndex = 0;
  /** Leaders of old terms that it has heard and not told. */
  readonly #deposed: Set<ReplicaId> = new Set();

  constructor(replica: VirtualReplica) {
    this.#replica = replica;
  }

  /** It has accepted to hand over to another replica, perhaps for the second time. */
  transferring(to: ReplicaId): void {
    this.#transfer ??= { to, term: this.#replica.raft.term, ticks: 0, asked: false };
  }

  ticked(): void {
    const { electionTicks } = this.#replica.options.limits;
    if (this.#transfer !== null && ++this.#transfer.ticks >= electionTicks) this.#transfer = null;
  }

  proposed(answer: ReturnType<Raft['propose']>): void {
    const { id, raft, options } = this.#replica;
    if (answer === 'transferring') {
      demand(
        this.#transfer !== null,
        () => `${id} does not abort its leadership transfer (rule T5)`,
      );
    }
    if (typeof answer === 'string') return;
    demand(
      this.#transfer === null,
      () => `${id} accepts entries during a leadership transfer (rule T5)`,
    );
    const room = Math.max(options.limits.maxUncommittedBytes, answer.bytes.length);
    const bytes = raft.uncommittedBytes;
    demand(bytes <= room, () => `${id} holds ${bytes} bytes that are not committed (rule R12)`);
  }

  arrived({ type, from, term, session }: Message): void {
    if (type !== MessageType.append && type !== MessageType.heartbeat) return;
    if (term < this.#replica.raft.term) this.#deposed.add(from);
    else if (session !== 0) this.#fedIn = term;
  }

  /** A snapshot was put in place, or found to be behind. */
  installed(): void {
    const { raft } = this.#replica;
    if (this.#fedIn === raft.term) this.#unanswered = raft.commit;
  }

  sent({ type, to, index, reject }: Message): void {
    if (type === MessageType.timeoutNow && to === this.#transfer?.to) this.#transfer.asked = true;
    if (type !== MessageType.appendReply) return;
    if (reject) this.#deposed.delete(to);
    else if (index >= this.#unanswered) this.#unanswered = 0;
  }

  /** After each step; without effects left, everything that was due has been sent. */
  stepped(): void {
    const { id, raft, disk, stalled } = this.#replica;
    if (raft.leader === 0) this.#fedIn = 0;
    if (this.#transfer !== null && !mayGoOn(raft, this.#transfer)) this.#transfer = null;
    if (raft.hasEffects()) return;
    demand(
      !stalled || raft.role === 'follower',
      () => `${id} remains leader with a stalled disk (rule P7)`,
    );
    demand(
      this.#deposed.size === 0,
      () => `${id} does not depose a leader of an old term (rule P4)`,
    );
    const isOverdue = this.#unanswered > 0 && disk.queue.length === 0;
    demand(!isOverdue, () => `${id} does not report the snapshot to its leader (rule S7)`);
    if (this.#transfer === null || this.#transfer.asked) return;
    const { to } = this.#transfer;
    const { match } = raft.progress().find(({ replica }) => replica === to)!;
    demand(
      match < raft.lastIndex,
      () => `${id} delays the transfer to ${to}, which has caught up (rule T5)`,
    );
  }
}

function mayGoOn({ role, term, membership }: Raft, transfer: Transfer): boolean {
  return role === 'leader' && term === transfer.term && membership.voters.includes(transfer.to);
}
