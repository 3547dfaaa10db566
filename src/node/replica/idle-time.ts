/**
 * How long a replica has seen its cluster run since the newest stamp in its log: as a leader it goes on from that much later. The
 * stamp was made before its entry came here, so this is never more than has passed, and no lease gets shorter. Time without a leader
 * does not count: nobody can renew a lease then.
 */
import { type Entry, EntryKind } from '../../wire/entry.ts';

/** See the file's comment. */
export class IdleTime {
  /** Milliseconds. */
  ms = 0;
  readonly #silenceMs: number;
  #heardAt = -Infinity;

  /** A silence of more than `silenceMs` means that there was no leader, or that this node was frozen. */
  constructor(silenceMs: number) {
    this.#silenceMs = silenceMs;
  }

  /** The leader spoke, or to the leader a follower. */
  heard(now: number): void {
    const silence = now - this.#heardAt;
    if (silence <= this.#silenceMs) this.ms += silence;
    this.#heardAt = now;
  }

  /** Entries go into the log. */
  appended(entries: readonly Entry[]): void {
    if (entries.some(({ kind }) => kind === EntryKind.commands)) this.reset();
  }

  /** There is a newer stamp. */
  reset(): void {
    this.ms = 0;
    this.#heardAt = -Infinity;
  }
}
