/**
 * A database's write lock, for interactive transactions and long writes. Other SQL writes wait in the same FIFO queue. The lock
 * avoids conflicts, and lets its holder keep the times of its statements. Results are validated with or without it.
 */
import type { DatabaseId } from '../../wire/databases.ts';
import type { Replica } from '../replica/replica.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import { type Snapshot, type Transaction, takeSnapshot } from './transaction.ts';

/**
 * Up to this many consecutive transactions start on their predecessor's pages and share syncs. The
 * next one waits for the log.
 */
const CHAIN_MAX = 64;
/** The same limit for the bytes of their written pages. */
const CHAIN_BYTES = 1024 * 1024;

export class WriteLock {
  readonly #replica: Replica;
  readonly #database: DatabaseId;
  readonly #soon: (run: () => void) => void;
  /** In arrival order. A transaction maps to its callback, and a plain write to null. */
  #queue = new Map<Transaction | PendingWrite, (() => void) | null>();
  #holder: Transaction | null = null;
  /** Number of times that the holder's snapshot was inherited. */
  #chain = 0;
  /** The callback of `reserve`, until `unreserve`. */
  #reserved: (() => void) | null = null;

  constructor(replica: Replica, database: DatabaseId, soon: (run: () => void) => void) {
    this.#replica = replica;
    this.#database = database;
    this.#soon = soon;
  }

  get isHeld(): boolean {
    return this.#holder !== null || this.#reserved !== null;
  }

  /** Whether long writes have the lock, or get it next. */
  get isReserved(): boolean {
    return this.#reserved !== null;
  }

  get holder(): Transaction | null {
    return this.#holder;
  }

  /** Whether the next waiter can inherit the holder's snapshot. */
  get hasSuccessor(): boolean {
    const [next] = this.#queue.keys();
    if (!next || !('ticket' in next) || next.isLockOnly || this.#holder?.isLockOnly) return false;
    const pages = this.#holder?.snapshot?.pages;
    const bytes = pages === undefined || pages.isExpired ? Infinity : pages.bytesHeld;
    return this.#reserved === null && this.#chain < CHAIN_MAX && bytes < CHAIN_BYTES;
  }

  get waiters(): Transaction[] {
    return [...this.#queue.keys()].filter((next) => 'ticket' in next);
  }

  /** The number of writes and transactions in the queue. */
  get waiting(): number {
    return this.#queue.size;
  }

  /** Queues a plain write. */
  hold(write: PendingWrite): void {
    this.#queue.set(write, null);
  }

  /** Calls back when `transaction` has the lock and a snapshot with all earlier writes. */
  acquire(transaction: Transaction, granted: () => void): void {
    if (this.isHeld) this.#queue.set(transaction, granted);
    else this.#grant(transaction, null, granted);
  }

  /**
   * Takes the lock for long writes. They precede the queue, because they have already been in the log. Calls back when
   * the holder has finished and all earlier writes are applied.
   */
  reserve(granted: () => void): void {
    this.#reserved = granted;
    if (this.#holder === null) this.whenDrained(granted);
  }

  unreserve(): void {
    this.#reserved = null;
    this.#pass(null);
  }

  /**
   * Releases a finished transaction. Its snapshot is closed, or passed on if it `isCurrent`, that
   * is, equals the state that the log will produce.
   */
  release(transaction: Transaction, isCurrent: boolean): void {
    const { snapshot } = transaction;
    const isHolder = transaction === this.#holder;
    const inherited = isHolder && isCurrent && this.hasSuccessor ? snapshot : null;
    if (inherited === null) snapshot?.pages.close();
    transaction.snapshot = null;
    this.#queue.delete(transaction);
    if (isHolder) this.#pass(inherited);
  }

  #pass(inherited: Snapshot | null): void {
    this.#holder = null;
    if (this.#reserved !== null) {
      this.whenDrained(this.#reserved);
      return;
    }
    for (const [next, granted] of this.#queue) {
      this.#queue.delete(next);
      if ('ticket' in next) {
        // A fast chain goes into one entry. Otherwise the next holder starts in a new event-loop
        // tick, because a thousand transactions may finish together.
        this.#grant(next, inherited, inherited ? granted! : () => this.#soon(granted!));
        return;
      }
      this.#replica.proposals.enqueue(next);
    }
  }

  #grant(transaction: Transaction, inherited: Snapshot | null, granted: () => void): void {
    this.#holder = transaction;
    this.#chain = inherited === null ? 0 : this.#chain + 1;
    transaction.holdsLock = true;
    transaction.snapshot = inherited;
    if (inherited !== null) {
      granted();
      return;
    }
    const { machine } = transaction;
    this.whenDrained(() =>
      machine.betweenEntries((isOpen) => {
        // The gate ends the transactions of a deleted database.
        if (transaction.hasEnded || !isOpen || machine.isDeleted) return;
        if (this.#reserved !== null) {
          // One of the drained writes was deferred, and keeps its place before this transaction.
          transaction.holdsLock = false;
          this.#queue = new Map([[transaction, granted], ...this.#queue]);
          this.#pass(null);
          return;
        }
        transaction.snapshot = takeSnapshot(machine);
        granted();
      }),
    );
  }

  /** Calls `run` when all writes that passed the lock are applied. */
  whenDrained(run: () => void): void {
    const { proposals, applyWaiters, raft } = this.#replica;
    const later = (): void => this.#soon(run);
    if (!proposals.queues.of(this.#database).isEmpty) proposals.tick(later, this.#database);
    else if (applyWaiters.applied < raft.lastIndex) applyWaiters.wait(raft.lastIndex, later);
    else run();
  }

  /** Removes abandoned writes from the queue. */
  prune(): void {
    for (const next of this.#queue.keys())
      if ('done' in next && next.done === null) this.#queue.delete(next);
  }

  /** Empties the queue, and returns the writes that were waiting. */
  close(): PendingWrite[] {
    const writes = [...this.#queue.keys()].filter((next) => 'done' in next);
    this.#queue.clear();
    this.#reserved = null;
    return writes;
  }
}
