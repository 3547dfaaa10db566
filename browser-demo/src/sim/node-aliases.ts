/**
 * Node aliases for scenarios, such as `LEADER` and `FIRST`. The seed decides which node leads, so
 * aliases are resolved on first use. They then stay bound to their nodes.
 */
import type { Member } from './member.ts';
import type { Input } from './protocol.ts';

/** The node that leads when an alias is first used. */
export const LEADER = -1;
/** The other four nodes, by ascending id. */
export const FIRST = -2;
export const SECOND = -3;
export const THIRD = -4;
export const FOURTH = -5;
/** The current leader, resolved on every use. */
export const CURRENT_LEADER = -6;

export class NodeAliases {
  #leader = 0;
  readonly #members: () => readonly Member[];

  constructor(members: () => readonly Member[]) {
    this.#members = members;
  }

  /** Replaces the aliases in an input with node ids. */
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

  others(): number[] {
    return [FIRST, SECOND, THIRD, FOURTH].map((alias) => this.#node(alias));
  }

  #node(alias: number): number {
    if (alias >= 0) return alias;
    if (alias === CURRENT_LEADER) return this.#leading();
    if (this.#leader === 0) this.#leader = this.#leading();
    if (alias === LEADER) return this.#leader;
    const others = this.#members().filter(({ id }) => id !== this.#leader);
    return others[FIRST - alias]?.id ?? 0;
  }

  /** The leader with the highest term, or node 1 if there is no leader. */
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
