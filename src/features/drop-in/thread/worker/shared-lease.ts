/**
 * Lets the calling thread read under the member's read lease (rules Q1 to Q4), or as the only voter.
 *
 * A reader is admitted while the log has no unapplied entry of its database or of `main`. It is withdrawn as soon as the
 * log gets one, or the lease ends. The replica calls the guard before it sends or applies anything, so that precedes every
 * acknowledgement and commit. The calling thread checks the expiry itself, because this thread may be paused.
 */
import type { Replica } from '../../../../node/replica/replica.ts';
import { MAX_CURRENT_MS } from '../../../../runtime/servers/owner-lease.ts';
import { databaseOfRecord } from '../../../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../../../wire/databases.ts';
import { type Entry, EntryKind, type LogIndex, type Term } from '../../../../wire/entry.ts';
import { onlyVoter } from '../../../../wire/membership.ts';

/** With more unapplied entries, it is not worth looking for one that matters. */
const MAX_BACKLOG = 256;

export interface Expiry {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export interface LeaseReader {
  withdraw(): void;
}

export class SharedLease {
  readonly #replica: Replica;
  readonly #readers = new Map<LeaseReader, DatabaseId>();
  /** The end of the log as the guard last saw it. */
  #index: LogIndex = 0;
  #term: Term | null = null;

  constructor(replica: Replica) {
    this.#replica = replica;
    replica.leases.own.guard = () => this.#guard();
  }

  /** Admits a reader that has the applied state, until the returned time at the latest. Null if that may be stale. */
  admit(reader: LeaseReader, database: DatabaseId): Expiry | null {
    this.#guard();
    this.#readers.delete(reader);
    const { raft, stateMachine } = this.#replica;
    const { index } = stateMachine.applied;
    if (!this.#isValid() || raft.lastIndex - index > MAX_BACKLOG) return null;
    if (this.#entriesAfter(index).some((entry) => concerns(entry, database))) return null;
    this.#readers.set(reader, database);
    this.#index = raft.lastIndex;
    this.#term = raft.termAt(raft.lastIndex);
    return this.#expiry();
  }

  /** Counts as a read, which renews the lease when due. Null if the reader was withdrawn. */
  renew(reader: LeaseReader): Expiry | null {
    const { leases, raft, stopped } = this.#replica;
    if (!stopped) leases.own.admit(raft);
    this.#guard();
    return this.#readers.has(reader) ? this.#expiry() : null;
  }

  leave(reader: LeaseReader): void {
    this.#readers.delete(reader);
  }

  #guard(): void {
    if (this.#readers.size === 0) return;
    const { raft } = this.#replica;
    const isIntact = this.#isValid() && raft.termAt(this.#index) === this.#term;
    if (isIntact && raft.lastIndex === this.#index) return;
    const entries = isIntact ? this.#entriesAfter(this.#index) : null;
    for (const [reader, database] of this.#readers) {
      if (entries !== null && !entries.some((entry) => concerns(entry, database))) continue;
      this.#readers.delete(reader);
      reader.withdraw();
    }
    this.#index = raft.lastIndex;
    this.#term = raft.termAt(raft.lastIndex);
  }

  #entriesAfter(index: LogIndex): Entry[] {
    const { raft } = this.#replica;
    return index < raft.lastIndex ? raft.entries(index + 1, raft.lastIndex, Infinity) : [];
  }

  #isValid(): boolean {
    const { raft, leases, stopped, installing } = this.#replica;
    return !stopped && !installing && (this.#isAlone() || leases.own.readIndex(raft) !== null);
  }

  #isAlone(): boolean {
    const { raft } = this.#replica;
    return (
      raft.role === 'leader' && onlyVoter(raft.membership) === raft.id && !raft.isChangingMembers
    );
  }

  #expiry(): Expiry {
    const lease = this.#isAlone() ? null : this.#replica.leases.own.expiry;
    return {
      monotonicMs: Math.min(performance.now() + MAX_CURRENT_MS, lease?.monotonicMs ?? Infinity),
      wallMs: Math.min(Date.now() + MAX_CURRENT_MS, lease?.wallMs ?? Infinity),
    };
  }
}

function concerns(entry: Entry, database: DatabaseId): boolean {
  const owner = entry.kind === EntryKind.commands ? databaseOfRecord(entry.bytes) : MAIN_ID;
  return owner === database || owner === MAIN_ID;
}
