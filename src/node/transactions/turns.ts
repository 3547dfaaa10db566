/**
 * Concurrent transactions that take turns with the write lock, because their kind conflicts. This reports their outcomes
 * to `Contention`, and ends the turns of a database when its lock holder stalls. Their programs did not ask for the lock, so
 * the holder may be waiting for one of the transactions or writes that wait for it.
 */

import type { QuorliteError } from '../../util/error.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import { Contention, type Turn } from './contention.ts';
import type { ActiveDatabase, Holder, Transaction } from './holder.ts';

/** Turns wait this long for a holder that has asked for the lock. */
const HOLDER_MS = 1000;
/** A longer queue would let calls time out that might not conflict at all. It is half of the clients' default timeout. */
const WAIT_MS = 5000;
/** A transaction that has written more keeps its turn, because a concurrent one would need the lock again. */
const LARGE_BYTES = 2 * 1024 * 1024;

export interface TurnsDeps {
  now(): number;
  /** Lets the transaction continue without the lock. */
  endTurn(transaction: Transaction): void;
}

export class Turns {
  readonly #deps: TurnsDeps;
  readonly #contention = new Contention();

  constructor(deps: TurnsDeps) {
    this.#deps = deps;
  }

  /** Decides at the first statement of a concurrent transaction. */
  admit({ claim }: Transaction, statement: Uint8Array): Turn | null {
    return this.#contention.admit({ payer: claim, statement }, this.#deps.now());
  }

  /** Reports the outcome of `write`, the commit of the transaction. */
  committing(transaction: Transaction, write: PendingWrite): void {
    const report = this.#reporter(transaction);
    const { done } = write;
    if (report === null || done === null) return;
    write.done = (outcome) => {
      if (outcome.ok || outcome.error.code === 'CONFLICT') report(!outcome.ok);
      done(outcome);
    };
  }

  /** For a transaction that has ended without a log entry. `why` is null if its client finished it. */
  ended(transaction: Transaction, why: QuorliteError | null): void {
    if (why === null || why.code === 'CONFLICT') this.#reporter(transaction)?.(why !== null);
  }

  #reporter(transaction: Transaction): ((isConflict: boolean) => void) | null {
    const { mode, transcript, claim, database, turn, hasOverrun, startedAt } = transaction;
    if (mode !== 'concurrent' || transcript.length === 0) return null;
    const origin = { payer: claim, statement: transcript[0]!.bytes };
    // Time before a stall may have been spent waiting for that stall. It must not make later turns longer.
    const durationMs = this.#deps.now() - Math.max(startedAt, database.stalledAt);
    return (isConflict) => {
      this.#contention.record(
        origin,
        { isConflict, turn, hasOverrun, durationMs },
        this.#deps.now(),
      );
      if (!isConflict || turn === null) return;
      // The next holders would inherit writes that were never applied.
      database.lock.breakChain();
      if (!turn.kind.blocksWrites) return;
      for (const waiter of database.lock.waiters)
        if (hasTurn(waiter) && waiter.turn.kind === turn.kind) waiter.turn.blocksWrites = true;
    };
  }

  /** The periodic check. */
  check(databases: readonly ActiveDatabase[]): void {
    const now = this.#deps.now();
    this.#contention.forgetOld(now);
    for (const database of databases) {
      this.#checkHolder(database, now);
      // A holder without a snapshot still waits, for a loan or for earlier writes.
      const { holder, waiters } = database.lock;
      for (const waiter of [...waiters, ...(holder?.snapshot === null ? [holder] : [])].filter(
        hasTurn,
      )) {
        const { state } = waiter;
        if (state.name === 'awaitingLock' && now - state.work.since > WAIT_MS)
          this.#deps.endTurn(waiter);
      }
    }
  }

  #checkHolder(database: ActiveDatabase, now: number): void {
    const { lock } = database;
    const { holder } = lock;
    if (holder?.state.name !== 'idle' || (lock.waiting === 0 && !lock.isReserved)) return;
    const heldMs = now - holder.startedAt;
    const mayEnd = hasTurn(holder) && !isLarge(holder);
    // Half of the idle limit is left to a program that waits for itself.
    const isSilent = now - holder.state.since > holder.maxIdleMs / 2;
    if (heldMs <= (mayEnd ? holder.turn.kind.turnMs : HOLDER_MS) && !isSilent) return;
    // All turns end, because the holder may be waiting for the last of them.
    const waiters = lock.waiters.filter(hasTurn);
    if (!mayEnd && waiters.length === 0) return;
    // A holder that keeps the lock counts as one stall, however many turns arrive meanwhile.
    const stalled = mayEnd ? [holder] : database.stalledAt > holder.startedAt ? [] : waiters;
    database.stalledAt = now;
    for (const kind of new Set(stalled.map(({ turn }) => turn.kind)))
      kind.stalled(Math.min(heldMs, mayEnd ? Infinity : HOLDER_MS), now);
    for (const waiter of waiters) this.#deps.endTurn(waiter);
    if (mayEnd) this.#deps.endTurn(holder);
  }
}

function hasTurn(holder: Holder): holder is Transaction & { readonly turn: Turn } {
  return holder.kind === 'transaction' && holder.turn !== null;
}

function isLarge({ view, snapshot }: Transaction): boolean {
  return view.isInThread || (snapshot?.pages.occupiedBytes ?? 0) > LARGE_BYTES;
}
