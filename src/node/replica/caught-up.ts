/**
 * Whether a node that started has caught up: it applied all that was committed when it first heard a leader. Before that it
 * shows what was, and a cluster that relies on it may lose its quorum with the next node that stops.
 */
import type { Raft } from '../../raft/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';

/** The way of one start. */
export class Arrival {
  /** What is to be applied; null: no leader was heard yet. */
  #target: LogIndex | null = null;

  /** A leader that a quorum follows has committed up to `commit`. */
  heard(commit: LogIndex): void {
    this.#target ??= commit;
  }

  /** What is missing at `applied`, in a sentence; '' when nothing is. */
  missing({ role, leader }: Raft, applied: LogIndex): string {
    if (role === 'leader') return '';
    if (leader === 0 || this.#target === null) return 'no leader is known';
    if (applied >= this.#target) return '';
    return `catching up: ${applied} of ${this.#target} entries`;
  }
}
