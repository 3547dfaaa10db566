/** Writes that this node proposed as leader, by the index of their entry. */

import { decodeCommand } from '../../wire/command.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import { equalBytes } from '../../wire/equal-bytes.ts';
import { commandBytes, type PendingWrite } from './pending-write.ts';

interface Proposed {
  readonly term: Term;
  readonly writes: PendingWrite[];
  /** Its leadership ended: the writes are on their way to the next leader as well. */
  old: boolean;
}

/** Proposed and not applied yet. */
export class InFlight {
  readonly #entries = new Map<LogIndex, Proposed>();
  #current = 0;

  /** Entries of the present leadership. */
  get current(): number {
    return this.#current;
  }

  add(index: LogIndex, term: Term, writes: PendingWrite[]): void {
    this.#entries.set(index, { term, writes, old: false });
    this.#current++;
  }

  /**
   * The entry at `index` and `term` is about to be applied: who waits for it, null when nobody does. Where another
   * leader's entry stands ours was truncated, and its writes are on their way to the next leader already.
   */
  take(index: LogIndex, term: Term): readonly PendingWrite[] | null {
    const proposed = this.#entries.get(index);
    if (!proposed) return null;
    this.#remove(index, proposed);
    return proposed.term === term ? proposed.writes : null;
  }

  #remove(index: LogIndex, { old }: Proposed): void {
    this.#entries.delete(index);
    if (!old) this.#current--;
  }

  /** Leadership ended: all its writes are in doubt. They stay here as well, in case their entries are committed yet. */
  leadershipEnded(): PendingWrite[] {
    const inDoubt: PendingWrite[] = [];
    for (const proposed of this.#entries.values()) {
      if (!proposed.old) inDoubt.push(...proposed.writes);
      proposed.old = true;
    }
    this.#current = 0;
    return inDoubt;
  }

  /** A snapshot took the place of the log up to `index`; returns writes that wait nowhere else (rule S9). */
  skipped(index: LogIndex): PendingWrite[] {
    const lost: PendingWrite[] = [];
    for (const [at, proposed] of this.#entries) {
      if (at > index) continue;
      if (!proposed.old) lost.push(...proposed.writes);
      this.#remove(at, proposed);
    }
    return lost;
  }
}

/**
 * The same write among those of an entry that takes long to apply: its sender has lost patience and listens to the newest attempt alone. Its
 * outcome may be too large to be kept, so that a duplicate would hear less than the first one.
 */
export function underWay(
  applied: readonly PendingWrite[],
  command: Uint8Array,
  session: number,
  sequence: number,
): PendingWrite | null {
  // Nearly always all were answered in the turn that applied them.
  if (!applied.at(-1)?.done) return null;
  for (const write of applied) {
    // Only what was forwarded before: whoever asked this node itself still listens.
    if (write.sequence !== sequence || write.builder !== null || !write.done) continue;
    const other = commandBytes(write);
    // All writes without a session have the same numbers: their keys tell them apart.
    if (session === 0 ? equalBytes(other, command) : decodeCommand(other).session === session)
      return write;
  }
  return null;
}
