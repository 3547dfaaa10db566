/**
 * Which node a scenario of the demo means by the leader, or by the first and second of the others. A scenario names
 * nodes by what they are when it first names them, since a seed decides who that is; from then on a part stays with its
 * node.
 */
import type { Member } from './member.ts';
import type { Input } from './protocol.ts';

/** The node that leads when the part is first named. */
export const LEADER = -1;
/** The four others, in the order of their numbers. */
export const FIRST = -2;
export const SECOND = -3;
export const THIRD = -4;
export const FOURTH = -5;
/** Whoever leads each time that it is named. */
export const WHO_LEADS = -6;

/** The parts of one run. */
export class Cast {
  #leader = 0;
  readonly #members: () => readonly Member[];

  constructor(members: () => readonly Member[]) {
    this.#members = members;
  }

  /** An input with numbers of nodes for parts. */
  resolve(input: Input): Input {
    if ('node' in input) return { ...input, node: this.#node(input.node) };
    if ('from' in input) {
      return { ...input, from: this.#node(input.from), to: this.#node(input.to) };
    }
    if ('groups' in input) {
      return { ...input, groups: input.groups.map((group) => group.map((id) => this.#node(id))) };
    }
    return input;
  }

  /** The numbers of the four others. */
  others(): number[] {
    return [FIRST, SECOND, THIRD, FOURTH].map((part) => this.#node(part));
  }

  #node(part: number): number {
    if (part >= 0) return part;
    if (part === WHO_LEADS) return this.#leading();
    if (this.#leader === 0) this.#leader = this.#leading();
    if (part === LEADER) return this.#leader;
    const others = this.#members().filter(({ id }) => id !== this.#leader);
    return others[FIRST - part]?.id ?? 0;
  }

  /** The leader of the newest term; without any the first node. */
  #leading(): number {
    let found: Member | null = null;
    for (const member of this.#members()) {
      if (!member.serving || member.inside!.replica.raft.role !== 'leader') continue;
      const { term } = member.inside!.replica.raft;
      if (found === null || term > found.inside!.replica.raft.term) found = member;
    }
    return found?.id ?? 1;
  }
}
