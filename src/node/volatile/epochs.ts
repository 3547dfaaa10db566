/**
 * When volatile caches are given up and begin empty: after how many election timeouts without a leader. Replicas without one tell
 * the voters how they stand, and the leader of the main group decides. To decide too early costs the entries, never consistency
 * (`fence.ts`).
 */
import type { Raft } from '../../raft/contract.ts';
import { isVoter, voteResult } from '../../raft/quorum.ts';
import { Lane } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { NodeInside } from '../inside.ts';
import { type Links, Says } from './links.ts';
import { FOUNDING } from './replica.ts';

/** How a replica stands, from worst to best. */
const Standing = {
  /** It has nothing of this epoch. */
  empty: 0,
  /** It reaches no majority. */
  stranded: 1,
  /** It reaches one: an election should follow. */
  electing: 2,
  led: 3,
} as const;

/** Election timeouts after which an epoch is given up, by the best standing of any voter. */
const PATIENCE: readonly number[] = [0, 3, 8];

/** See the file's comment. */
export class EpochWatch {
  readonly #node: NodeInside;
  readonly #links: Links;
  readonly #own: { readonly raft: Raft };
  /** What replicas have said within the last election timeout. */
  readonly #heard = new Map<ReplicaId, { readonly standing: number; readonly at: number }>();
  #ticks = 0;
  /** The tick since which this node has led the main group and known of no leader of the other. */
  #since = 0;

  constructor(node: NodeInside, links: Links, own: { readonly raft: Raft }) {
    this.#node = node;
    this.#links = links;
    this.#own = own;
  }

  get #standing(): number {
    const { leader, electionElapsed, membership, lastIndex, id } = this.#own.raft;
    if (leader !== 0 && electionElapsed < this.#node.timing.electionTicks) return Standing.led;
    if (lastIndex === FOUNDING.index && !isVoter(membership, id)) return Standing.empty;
    const result = voteResult(membership, (voter) => this.#links.reaches(voter));
    return result === 'won' ? Standing.electing : Standing.stranded;
  }

  /** Another epoch has begun. */
  reset(): void {
    this.#heard.clear();
    this.#since = this.#ticks;
  }

  tick(): void {
    const { electionTicks, heartbeatTicks } = this.#node.timing;
    this.#ticks++;
    for (const [replica, { at }] of this.#heard) {
      if (at + electionTicks < this.#ticks) this.#heard.delete(replica);
    }
    if (this.#ticks % heartbeatTicks === 0) this.seekLeader();
  }

  /** Tells the voters when this replica has no leader, which also makes them start theirs. */
  seekLeader(): void {
    if (this.#standing === Standing.led) return;
    for (const voter of this.#node.replica.raft.membership.voters)
      this.tell(this.#links.beside(voter));
  }

  /** Says how this replica stands. */
  tell(to: ReplicaId): void {
    this.#links.begin(Says.standing).u8(this.#standing);
    this.#links.send(to, Lane.control);
  }

  heard(from: ReplicaId, standing: number): void {
    this.#heard.set(from, { standing, at: this.#ticks });
    if (standing !== Standing.led && this.#standing === Standing.led) this.tell(from);
  }

  /** Whether a replica looks for a leader. */
  asks(replica: ReplicaId): boolean {
    return this.#heard.has(replica);
  }

  /** Node and replica of each founder when it is for this node to begin another epoch now; else null. */
  founders(): number[] | null {
    const { ready, membership } = this.#node.replica.raft;
    const { voters, outgoing, members } = membership;
    const links = this.#links;
    const hasMajority = voteResult(membership, (voter) => links.beside(voter) !== 0) === 'won';
    const best = Math.max(...voters.map((voter) => this.#standingOf(links.beside(voter))));
    if (!ready || !hasMajority || outgoing.length > 0 || best === Standing.led) {
      this.#since = this.#ticks;
      return null;
    }
    const patience = links.epoch === 0 ? 0 : PATIENCE[best]! * this.#node.timing.electionTicks;
    if (this.#ticks - this.#since < patience) return null;
    // Who is away counts for the majority all the same, under a number that no volatile replica has.
    return members
      .filter(({ replica }) => voters.includes(replica))
      .flatMap(({ node, replica }) => [node, links.beside(replica) || replica]);
  }

  #standingOf(replica: ReplicaId): number {
    if (replica === 0) return Standing.empty;
    if (replica === this.#links.self) return this.#standing;
    return this.#heard.get(replica)?.standing ?? Standing.electing;
  }
}
