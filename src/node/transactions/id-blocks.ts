/**
 * The blocks of ids that a gate has reserved for interactive transactions (decision 0066). A block is committed
 * through the log before any of its ids is used, so no other node and no ordinary write can generate them. Blocks exist
 * only in this node's memory. Dropping one leaves a gap.
 */

import type { Recorded } from '../../state-machine/interactive/transcript.ts';
import type { ViewResult } from '../../state-machine/interactive/view-contract.ts';
import { addRange, countIds, type IdRanges } from '../../state-machine/sequences/id-ranges.ts';
import type { QuorliteError } from '../../util/error.ts';
import { decodeReservation } from '../../wire/control-results.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { reserveSql } from '../../wire/sequences.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import { encodeCommand, NO_SESSION, operationBytes } from '../writes/encode-command.ts';
import { isLeaderChange } from '../writes/write-errors.ts';
import type { Borrower } from './borrower.ts';
import type { ActiveDatabase, Transaction } from './holder.ts';
import type { Host } from './host.ts';
import type { Views } from './views.ts';

/**
 * The spare ids of successive blocks. A table that is rarely written gets no gaps, and a busy one needs few log entries.
 * From `PREFETCHED` on, the next block is reserved when half of the last one is left.
 */
const SPARE_IDS: readonly bigint[] = [0n, 8n, 32n, 128n, 512n, 2048n, 8192n];
const PREFETCHED = 32n;
/**
 * A statement that runs out of ids gives them up, and gets one range for all its rows, because ORMs compute the ids of a bulk
 * insert from the last one. After this many attempts it keeps them: its own explicit ids may fall into every range.
 */
const CONSECUTIVE_ATTEMPTS = 3;

/** A statement that lacks `count` ids, which should be `from` or above. */
interface Waiter {
  readonly transaction: Transaction;
  readonly statement: Recorded;
  readonly count: bigint;
  readonly from: bigint;
  /** False once a range has not been enough. Rows may have taken the spare ids, whereas a new block is above all rows. */
  readonly mayUseSpare: boolean;
  isWaiting(): boolean;
  /** Runs the statement again, or ends its transaction. */
  resume(error: QuorliteError | null): void;
}

interface Sequence {
  /** The number of blocks so far. */
  blocks: number;
  /** Null unless a reservation is in the log. */
  waiters: Waiter[] | null;
}

/** The blocks of one database. */
interface Blocks {
  /** A schema change may have replaced a sequence. So may a restore or an import, which count as one. */
  readonly schemaAt: number | undefined;
  readonly spare: IdRanges;
  readonly sequences: Map<string, Sequence>;
  usedAt: number;
}

export class IdBlocks {
  readonly #host: Host;
  readonly #borrower: Borrower | undefined;
  readonly #databases = new Map<DatabaseId, Blocks>();

  constructor(host: Host, borrower: Borrower | undefined) {
    this.#host = host;
    this.#borrower = borrower;
  }

  /** Like `views.run`, but reserves the ids that the statement lacks and runs it again. */
  run(
    views: Views,
    transaction: Transaction,
    statement: Recorded,
    done: (result: ViewResult) => void,
    attempt: number = 0,
  ): void {
    const blocks = this.#blocksOf(transaction);
    const { view, transcript } = transaction;
    view.supply.spare = blocks.spare;
    const isWaiting = (): boolean => transaction.work?.statement === statement;
    const resume = (error: QuorliteError | null): void => {
      if (!isWaiting()) return;
      if (error === null) this.run(views, transaction, statement, done, attempt + 1);
      else done({ type: 'ended', answer: error });
    };
    views.run(transaction, statement, (result) => {
      if (result.type !== 'needsIds') {
        for (const table of statement.ids?.keys() ?? []) this.#prefetch(blocks, table, transaction);
        done(result);
      } else if (!mayReserve(transaction.database)) done({ type: 'writes' });
      else {
        const lacking = transcript[result.position] ?? statement;
        let left = result.shortages.size;
        // An error ends the transaction, so later calls do nothing.
        const resumeOnce = (error: QuorliteError | null): void => {
          if (error !== null || --left === 0) resume(error);
        };
        // The client may have seen the ids of an earlier statement.
        const startsOver = lacking === statement && attempt < CONSECUTIVE_ATTEMPTS;
        for (const [table, { count, from }] of result.shortages) {
          const givenUp = startsOver ? countIds(statement.ids?.get(table)) : 0n;
          if (startsOver) statement.ids?.delete(table);
          this.#await(blocks, table, {
            transaction,
            statement: lacking,
            count: count + givenUp,
            from,
            mayUseSpare: attempt === 0,
            isWaiting,
            resume: resumeOnce,
          });
        }
      }
    });
  }

  #blocksOf({ machine }: Transaction): Blocks {
    const schemaAt = machine.schema?.changedAt();
    let blocks = this.#databases.get(machine.database.id);
    if (blocks === undefined || blocks.schemaAt !== schemaAt) {
      blocks = { schemaAt, spare: new Map(), sequences: new Map(), usedAt: 0 };
      this.#databases.set(machine.database.id, blocks);
    }
    blocks.usedAt = this.#host.now();
    return blocks;
  }

  #await(blocks: Blocks, table: string, waiter: Waiter): void {
    let sequence = blocks.sequences.get(table);
    if (sequence === undefined)
      blocks.sequences.set(table, (sequence = { blocks: 0, waiters: null }));
    if (grantSpare(blocks, table, waiter) || !mayReserve(waiter.transaction.database))
      this.#host.options.platform.timers.soon(() => waiter.resume(null));
    else if (sequence.waiters !== null) sequence.waiters.push(waiter);
    else this.#reserve(blocks, table, waiter.transaction, waiter);
  }

  #prefetch(blocks: Blocks, table: string, transaction: Transaction): void {
    const sequence = blocks.sequences.get(table);
    if (sequence === undefined || sequence.waiters !== null) return;
    const size = spareIds(sequence.blocks - 1);
    const left = countIds(blocks.spare.get(table));
    if (size >= PREFETCHED && left <= size / 2n && mayReserve(transaction.database))
      this.#reserve(blocks, table, transaction, null);
  }

  /** The block begins with the ids of `asking`, so that it makes progress however many others draw. */
  #reserve(
    blocks: Blocks,
    table: string,
    { machine, database }: Transaction,
    asking: Waiter | null,
  ): void {
    const sequence = blocks.sequences.get(table)!;
    const needed = asking?.count ?? 0n;
    const count = needed + spareIds(sequence.blocks++);
    const others: Waiter[] = [];
    sequence.waiters = others;
    const sql = reserveSql(table, count, asking?.from ?? 1n);
    const operation = operationBytes((out) => writeOperation(out, { op: 'execute', sql }));
    const done = (outcome: CommandOutcome): void => {
      const result =
        outcome.ok && outcome.result.type === 'statement' ? outcome.result.result : null;
      const first = decodeReservation(result);
      if (first === 0n) {
        sequence.blocks = 0;
        asking?.transaction.view.supply.unreserved.add(table);
      } else {
        if (asking) {
          grant(asking, table, first);
          // The transaction's next statement should not get lower ids.
          blocks.spare.delete(table);
        }
        if (count > needed) addRange(blocks.spare, table, [first + needed, first + count - 1n]);
      }
      const error = outcome.ok ? null : reasonOf(outcome.error);
      // The entry is still being applied.
      this.#host.options.platform.timers.soon(() => {
        sequence.waiters = null;
        for (const waiter of others) {
          if (error !== null) waiter.resume(null);
          else if (waiter.isWaiting()) this.#await(blocks, table, waiter);
        }
        asking?.resume(error);
      });
    };
    const { id } = machine.database;
    if (this.#borrower) {
      this.#borrower.reserve(id, operation, done);
      return;
    }
    const command = encodeCommand(NO_SESSION, operation, undefined, { database: id });
    database.sqlOrder.ignoring(() =>
      this.#host.replica.proposals.proposeAlone(command, false, done),
    );
  }

  /** Drops the blocks of databases that had no statement since the monotonic time `before`. */
  dropIdle(before: number): void {
    for (const [id, { usedAt }] of this.#databases) if (usedAt < before) this.#databases.delete(id);
  }
}

function grant({ statement, count }: Waiter, table: string, first: bigint): void {
  addRange((statement.ids ??= new Map()), table, [first, first + count - 1n]);
}

/** Returns false unless the next spare range has all the ids of the waiter. */
function grantSpare({ spare }: Blocks, table: string, waiter: Waiter): boolean {
  const ranges = spare.get(table);
  if (!waiter.mayUseSpare || ranges?.[0] === undefined) return false;
  const [first, last] = ranges[0];
  const next = first + waiter.count;
  if (next > last + 1n) return false;
  if (next > last) ranges.shift();
  else ranges[0] = [next, last];
  grant(waiter, table, first);
  return true;
}

function spareIds(block: number): bigint {
  return SPARE_IDS[Math.min(block, SPARE_IDS.length - 1)] ?? 0n;
}

/**
 * A reservation passes the write lock of a transaction or a loan, whose results it cannot change. It would make a driver's commit
 * conflict and discard the trial of a long write, so a transaction that needs ids then waits for the lock.
 */
export function mayReserve({ lock: { isHeld, holder } }: ActiveDatabase): boolean {
  return !isHeld || holder?.kind === 'transaction' || holder?.isLoan === true;
}

/** Whatever became of the reservation, the transaction is not applied. */
function reasonOf(error: QuorliteError): QuorliteError {
  const isDefinite = error.outcome === 'not-applied' && !isLeaderChange(error);
  return isDefinite ? error : transactionEnded(`no ids could be reserved: ${error.message}`);
}
