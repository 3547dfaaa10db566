/**
 * The write lock of interactive transactions: who waits for it, in which order, and what its holder sees. Other writes of SQL wait in
 * the same queue. It spares conflicts; whether a commit is right never depends on it.
 */
import type { Replica } from '../replica/replica.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import { type Snapshot, type Transaction, takeSnapshot } from './transaction.ts';

/** So many transactions in a row begin on the pages of the one before, and share syncs; then the next waits for the log. */
const CHAIN_MAX = 64;
/** The same for the bytes of pages that they have written. */
const CHAIN_BYTES = 1024 * 1024;

/** See the file's comment. */
export class WriteLock {
  readonly #replica: Replica;
  readonly #soon: (run: () => void) => void;
  /** In the order of arrival; transactions with what they do once they have the lock. */
  readonly #queue = new Map<Transaction | PendingWrite, (() => void) | null>();
  #holder: Transaction | null = null;
  /** Handovers of the holder's snapshot. */
  #chain = 0;

  constructor(replica: Replica, soon: (run: () => void) => void) {
    this.#replica = replica;
    this.#soon = soon;
  }

  get isHeld(): boolean {
    return this.#holder !== null;
  }

  /** Whether the holder's pages are of use to the next in line. */
  get hasHeir(): boolean {
    const [next] = this.#queue.values();
    const bytes = this.#holder?.snapshot?.pages.bytesHeld ?? Infinity;
    return Boolean(next) && this.#chain < CHAIN_MAX && bytes < CHAIN_BYTES;
  }

  /** The transactions in line. */
  get waiters(): Transaction[] {
    return [...this.#queue.keys()].filter((next) => 'ticket' in next);
  }

  /** Keeps a write back until those before it have had their turn. */
  hold(write: PendingWrite): void {
    this.#queue.set(write, null);
  }

  /** Calls back when `transaction` has the lock and a snapshot with all earlier writes. */
  acquire(transaction: Transaction, granted: () => void): void {
    if (this.#holder === null) this.#grant(transaction, null, granted);
    else this.#queue.set(transaction, granted);
  }

  /** `transaction` has ended; its snapshot is closed, or handed on if it `isCurrent`: it shows what the log will lead to. */
  release(transaction: Transaction, isCurrent: boolean): void {
    const { snapshot } = transaction;
    const isHolder = transaction === this.#holder;
    const inherited = isHolder && isCurrent && this.hasHeir ? snapshot : null;
    if (inherited === null) snapshot?.pages.close();
    transaction.snapshot = null;
    this.#queue.delete(transaction);
    if (isHolder) this.#pass(inherited);
  }

  #pass(inherited: Snapshot | null): void {
    this.#holder = null;
    for (const [next, granted] of this.#queue) {
      this.#queue.delete(next);
      if ('ticket' in next) {
        // A chain goes into one entry if it is quick. The next begins in a turn of its own: a thousand may end at once.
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
    const { stateMachine } = this.#replica;
    this.#whenDrained(() =>
      stateMachine.whenStill((isOpen) => {
        if (transaction.hasEnded || !isOpen) return;
        transaction.snapshot = takeSnapshot(stateMachine);
        granted();
      }),
    );
  }

  /** Calls back when all that was let through is applied. */
  #whenDrained(run: () => void): void {
    const { proposals, applyWaiters, raft } = this.#replica;
    const later = (): void => this.#soon(run);
    if (proposals.isGathering) proposals.tick(later);
    else if (applyWaiters.applied < raft.lastIndex) applyWaiters.wait(raft.lastIndex, later);
    else run();
  }

  /** Forgets writes that nobody waits for any more. */
  prune(): void {
    for (const next of this.#queue.keys())
      if ('done' in next && next.done === null) this.#queue.delete(next);
  }

  /** Nobody gets the lock any more; gives the writes that waited. */
  close(): PendingWrite[] {
    const writes = [...this.#queue.keys()].filter((next) => 'done' in next);
    this.#queue.clear();
    return writes;
  }
}
