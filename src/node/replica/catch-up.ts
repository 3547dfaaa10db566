/**
 * Tracks whether a starting node has caught up, that is, applied everything that was committed when
 * it first heard from a leader. Until then its data is stale, and stopping another node may cost
 * the cluster its quorum.
 */
import type { Raft } from '../../raft/contract.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';

export class CatchUp {
  /** The index to reach; null until a leader is heard. */
  #target: LogIndex | null = null;
  #term: Term = 0;

  /**
   * A leader confirmed by a quorum knows of no commit after `bound`. That entry may be lost with the leader (rule F6), so
   * a later one can lower the target.
   */
  heard(bound: LogIndex, term: Term): void {
    if (term <= this.#term) return;
    this.#term = term;
    this.#target = Math.min(this.#target ?? bound, bound);
  }

  /** Describes why the node has not caught up, or returns ''. */
  missing({ role, leader }: Raft, applied: LogIndex): string {
    if (role === 'leader') return '';
    if (leader === 0 || this.#target === null) return 'no leader is known';
    if (applied >= this.#target) return '';
    return `catching up: ${applied} of ${this.#target} entries`;
  }
}
