/**
 * The blocks of ids that the leader has reserved for interactive transactions (decision 0066). A block is committed
 * through the log before any of its ids is used, so no other leader and no ordinary write can generate them. Blocks exist
 * only in this leader's memory. Dropping one leaves a gap.
 */

import type { Recorded } from '../../state-machine/interactive/transcript.ts';
import type { ViewResult } from '../../state-machine/interactive/view-contract.ts';
import { addRange, type IdRanges } from '../../state-machine/sequences/id-ranges.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { reserveSql } from '../../wire/sequences.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import { encodeCommand, NO_SESSION, operationBytes } from '../writes/encode-command.ts';
import { isLeaderChange } from '../writes/write-errors.ts';
import type { Transaction } from './holder.ts';
import type { Host } from './host.ts';
import type { Views } from './views.ts';

/**
 * The spare ids of successive blocks. A table that is rarely written gets no gaps, and a busy one needs few log entries.
 * From `PREFETCHED` on, the next block is reserved when half of the last one is left.
 */
const SPARE_IDS: readonly bigint[] = [0n, 8n, 32n, 128n, 512n, 2048n, 8192n];
const PREFETCHED = 32n;

/** A statement that lacks `count` ids, which should be `from` or above. */
interface Waiter {
  readonly transaction: Transaction;
  readonly statement: Recorded;
  readonly count: bigint;
  readonly from: bigint;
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
  readonly #databases = new Map<DatabaseId, Blocks>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** Like `views.run`, but reserves the ids that the statement lacks and runs it again. */
  run(
    views: Views,
    transaction: Transaction,
    statement: Recorded,
    done: (result: ViewResult) => void,
  ): void {
    const blocks = this.#blocksOf(transaction);
    const { view, transcript } = transaction;
    view.supply.spare = blocks.spare;
    const resume = (error: QuorliteError | null): void => {
      if (transaction.work?.statement !== statement) return;
      if (error === null) this.run(views, transaction, statement, done);
      else done({ type: 'ended', answer: error });
    };
    views.run(transaction, statement, (result) => {
      if (result.type !== 'needsIds') {
        for (const table of statement.ids?.keys() ?? []) this.#prefetch(blocks, table, transaction);
        done(result);
      } else if (!mayReserve(transaction)) done({ type: 'writes' });
      else {
        const lacking = transcript[result.position] ?? statement;
        let left = result.shortages.size;
        // An error ends the transaction, so later calls do nothing.
        const resumeOnce = (error: QuorliteError | null): void => {
          if (error !== null || --left === 0) resume(error);
        };
        for (const [table, shortage] of result.shortages)
          this.#await(blocks, table, {
            transaction,
            statement: lacking,
            ...shortage,
            resume: resumeOnce,
          });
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
    if (sequence.waiters !== null) sequence.waiters.push(waiter);
    else this.#reserve(blocks, table, waiter.transaction, waiter);
  }

  #prefetch(blocks: Blocks, table: string, transaction: Transaction): void {
    const sequence = blocks.sequences.get(table);
    if (sequence === undefined || sequence.waiters !== null) return;
    const size = spareIds(sequence.blocks - 1);
    let left = 0n;
    for (const [first, last] of blocks.spare.get(table) ?? []) left += last - first + 1n;
    if (size >= PREFETCHED && left <= size / 2n && mayReserve(transaction))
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
    const command = encodeCommand(NO_SESSION, operation, undefined, {
      database: machine.database.id,
    });
    const done = (outcome: CommandOutcome): void => {
      const result =
        outcome.ok && outcome.result.type === 'statement' ? outcome.result.result : null;
      const first = BigInt(result?.lastInsertRowid ?? 0);
      if (first === 0n) {
        sequence.blocks = 0;
        asking?.transaction.view.supply.unreserved.add(table);
      } else {
        if (asking)
          addRange((asking.statement.ids ??= new Map()), table, [first, first + needed - 1n]);
        if (count > needed) addRange(blocks.spare, table, [first + needed, first + count - 1n]);
      }
      const error = outcome.ok ? null : reasonOf(outcome.error);
      // The entry is still being applied.
      this.#host.options.platform.timers.soon(() => {
        sequence.waiters = null;
        asking?.resume(error);
        for (const waiter of others) waiter.resume(null);
      });
    };
    database.sqlOrder.ignoring(() =>
      this.#host.replica.proposals.proposeAlone(command, false, done),
    );
  }

  /** Drops the blocks of databases that had no statement since the monotonic time `before`. */
  dropIdle(before: number): void {
    for (const [id, { usedAt }] of this.#databases) if (usedAt < before) this.#databases.delete(id);
  }
}

function spareIds(block: number): bigint {
  return SPARE_IDS[Math.min(block, SPARE_IDS.length - 1)] ?? 0n;
}

/**
 * A reservation passes the write lock of a transaction, whose results it cannot change. It would make a driver's commit
 * conflict and discard the trial of a long write, so a transaction that needs ids then waits for the lock.
 */
function mayReserve({ database: { lock } }: Transaction): boolean {
  return !lock.isHeld || lock.holder?.kind === 'transaction';
}

/** Whatever became of the reservation, the transaction is not applied. */
function reasonOf(error: QuorliteError): QuorliteError {
  const isDefinite = error.outcome === 'not-applied' && !isLeaderChange(error);
  return isDefinite ? error : transactionEnded(`no ids could be reserved: ${error.message}`);
}
