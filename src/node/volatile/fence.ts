/**
 * Why two epochs of volatile caches never answer at the same time. A node takes part in one epoch only, and all voters of the main
 * group found each; so a majority of the new one leaves none for the old one, as long as both groups have the same voters. A node
 * that sees them differ has the main group confirm the epoch before it takes in a frame.
 */
import type { Raft } from '../../raft/contract.ts';
import { EntryKind, type LogIndex } from '../../wire/entry.ts';
import type { Membership } from '../../wire/membership.ts';
import type { NodeInside } from '../inside.ts';
import { haveSameVoters } from './members.ts';

/** See the file's comment. */
export class Fence {
  readonly #node: NodeInside;
  /** What was compared last. */
  #own: Membership | null = null;
  #main: Membership | null = null;
  #areSame = false;
  /** Up to here the main log holds no change of members that is not applied. */
  #searched: LogIndex = 0;

  constructor(node: NodeInside) {
    this.#node = node;
  }

  /** Whether majorities alone keep epochs apart. */
  holds({ membership: own }: Raft): boolean {
    const { membership: main } = this.#node.replica.raft;
    if (own !== this.#own || main !== this.#main) {
      this.#own = own;
      this.#main = main;
      this.#areSame = haveSameVoters(own, main);
    }
    return this.#areSame && !this.#isChangeComing();
  }

  #isChangeComing(): boolean {
    const { raft, stateMachine } = this.#node.replica;
    if (this.#searched === raft.lastIndex) return false;
    const from = Math.max(this.#searched, stateMachine.applied.index) + 1;
    const coming = raft.entries(from, raft.lastIndex, Infinity);
    if (coming.some(({ kind }) => kind === EntryKind.membership)) return true;
    this.#searched = raft.commit;
    return false;
  }
}
