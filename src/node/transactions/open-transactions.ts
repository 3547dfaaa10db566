/**
 * Executes begin, statement, commit and rollback of interactive transactions on the leader,
 * including their snapshots and the write lock.
 */

import type { StateMachine } from '../../state-machine/contract.ts';
import {
  type Answer,
  NOTE_BYTES,
  type Recorded,
} from '../../state-machine/interactive/transcript.ts';
import type { ViewResult } from '../../state-machine/interactive/view-contract.ts';
import { rowBytes } from '../../state-machine/sessions/result-sizes.ts';
import { must } from '../../util/assert.ts';
import { amendError, QuorliteError } from '../../util/error.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import {
  PIPELINE_MAX,
  State,
  stepOutcome,
  transactionEnded,
} from '../../wire/transaction-steps.ts';
import type { NodeInside } from '../inside.ts';
import { SharedPool } from '../pools.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import type { SqlOrder } from '../writes/sql-order.ts';
import { failedOutcome } from '../writes/write-errors.ts';
import { type Commit, restamp } from './commit.ts';
import { LongWrites, overWriteSteps } from './long-writes.ts';
import { type Transaction, takeSnapshot } from './transaction.ts';
import { Views } from './views.ts';
import { WriteLock } from './write-lock.ts';

/** Bytes of an entry that are reserved for the headers around a transcript. */
const HEADER_BYTES = 8192;
/** A transaction that has written more might be deferred for its memory. */
const LONG_PAGE_BYTES = 8 * 1024 * 1024;
/** A concurrent transaction takes the lock when it has changed more bytes of pages, or rerun more statements. */
const DRAFT_MAX = { bytes: 1024 * 1024, reruns: 1024 } as const;
/** Responses up to this size are retained for the duplicates of pipelined steps. */
const RECENT_BYTES = 1024;
/** 256 kbit/s. */
const SLOW_BYTES_PER_MS = 32;
/** The results of a begin that confirm `FLAG_PIPELINED`. */
const PIPELINES: Answer = [{ rowsAffected: 0, lastInsertRowid: 0 }];
/** Timeout and polling interval for other nodes to resend their waiting steps (`recallWaiters`). */
const RECALL = { ms: 1000, lookMs: 10 } as const;

/** The leader's state for a database while it has transactions or long writes. */
export interface ActiveDatabase {
  readonly lock: WriteLock;
  readonly long: LongWrites;
  readonly sqlOrder: SqlOrder;
  transactions: number;
}

export class OpenTransactions {
  readonly databases: Map<DatabaseId, ActiveDatabase> = new Map();
  readonly #node: NodeInside;
  readonly #ended: (transaction: Transaction, why: QuorliteError | null) => void;
  readonly #writing: Views;
  readonly #reading: Views;
  /** The open transactions that began concurrently, without the lock. */
  readonly #concurrent = new Set<Transaction>();
  /** Every entry committed by earlier leaders is at or before this index. */
  readonly #floor: number;
  readonly #transcripts: SharedPool;
  /** Responses that are retained for duplicate steps. */
  readonly #answers: SharedPool;
  #recallEndsAt = -Infinity;

  /** `ended` is called when a transaction finishes, with an error unless the client finished it. */
  constructor(node: NodeInside, ended: (it: Transaction, why: QuorliteError | null) => void) {
    this.#node = node;
    this.#ended = ended;
    const engine = () => node.replica.stateMachine.engine;
    this.#writing = new Views(node.options, engine);
    this.#reading = new Views(node.options, engine);
    this.#floor = node.replica.raft.lastIndex;
    const sizes = { size: node.options.limits.maxPendingBytes, limit: 'maxPendingBytes' } as const;
    this.#transcripts = new SharedPool({ what: 'bytes of open transactions', ...sizes });
    this.#answers = new SharedPool({ what: 'bytes of transaction results', ...sizes });
  }

  /** Whether writes may run long. A step budget then stops an endless statement, and `transactionMs` does not. */
  get hasLongWrites(): boolean {
    const { level, engine } = this.#node.replica.stateMachine;
    return level >= Since.longWrites && engine.capabilities.stepLimit;
  }

  /** Creates the state on first use. `dropIdle` removes it. */
  stateOf(machine: StateMachine): ActiveDatabase {
    const { id } = machine.database;
    let state = this.databases.get(id);
    if (state === undefined) {
      const { replica, options } = this.#node;
      const lock = new WriteLock(replica, id, (run) => options.platform.timers.soon(run));
      const { sqlOrder } = replica.proposals.queues.of(id);
      state = { lock, long: new LongWrites(this.#node, machine, lock), sqlOrder, transactions: 0 };
      this.databases.set(id, state);
    }
    return state;
  }

  /** Frees the state of idle databases, and the views and threads that were last used before the time `before`. */
  dropIdle(before: number): void {
    for (const [id, { transactions, lock }] of this.databases)
      if (transactions === 0 && !lock.isHeld) this.databases.delete(id);
    this.#writing.closeIdle(before);
    this.#reading.closeIdle(before);
  }

  begin(transaction: Transaction): void {
    this.stateOf(transaction.machine).transactions++;
    const begun = (): void => {
      transaction.begunAt = this.#node.now();
      this.#answer(transaction, beginResults(transaction));
    };
    if (transaction.mode === 'concurrent') this.#concurrent.add(transaction);
    if (transaction.mode === 'immediate') this.#whenLocked(transaction, begun);
    else begun();
  }

  run(transaction: Transaction, statement: Recorded): void {
    const again = (): void => this.run(transaction, statement);
    if (transaction.snapshot === null) {
      this.#whenReadable(transaction, again);
      return;
    }
    if (this.#endIfExpired(transaction)) return;
    const { draft } = transaction;
    if (draft !== null) {
      const share = this.#node.options.limits.maxPendingBytes / this.#concurrent.size;
      draft.maxBytes = Math.min(DRAFT_MAX.bytes, share);
      if (transaction.needsLog && draft.reruns > DRAFT_MAX.reruns) {
        this.runLocked(transaction, statement);
        return;
      }
    }
    // Take the time now: the statement may have waited for the lock, after writes with later
    // timestamps.
    statement.wall = this.#now(transaction);
    this.#discountRunning(transaction);
    this.#viewsOf(transaction).run(transaction, statement, (result) =>
      this.#ran(transaction, statement, result),
    );
  }

  /** The time that SQL sees. A read-only transaction may run on a follower. */
  #now({ machine }: Transaction): number {
    const { replica, options } = this.#node;
    if (replica.proposals.elapsed() !== undefined) return replica.proposals.wall();
    return Math.max(machine.wall, Math.floor(options.platform.clock.wallMs()));
  }

  /** The page store expires the oldest snapshots when it needs their space. */
  #endIfExpired(transaction: Transaction): boolean {
    const isExpired = transaction.snapshot?.pages.isExpired === true;
    if (isExpired) this.end(transaction, snapshotTooOld('the node needed its space'));
    return isExpired;
  }

  /** Ends the oldest transactions until the page versions that the others retain are within `maxPinBytes`. */
  limitSnapshots(transactions: readonly Transaction[]): void {
    const { maxPinBytes } = this.#node.options.limits;
    const oldestFirst = transactions
      .filter(({ snapshot, holdsLock }) => snapshot !== null && !holdsLock)
      .sort((a, b) => a.snapshot!.index - b.snapshot!.index);
    const within = new Set<StateMachine>();
    for (const transaction of oldestFirst) {
      if (transaction.snapshot === null || this.#endIfExpired(transaction)) continue;
      // A snapshot retains nothing until its own database changes, so the order holds only within each.
      if (within.has(transaction.machine)) continue;
      if (transaction.snapshot.pages.retainedBytes <= maxPinBytes) {
        within.add(transaction.machine);
        continue;
      }
      this.end(
        transaction,
        snapshotTooOld(`old pages exceeded ${maxPinBytes} bytes (limit maxPinBytes)`),
      );
    }
  }

  #ran(transaction: Transaction, statement: Recorded, result: ViewResult): void {
    if (this.#endIfExpired(transaction)) return;
    if (result.type === 'ended') this.end(transaction, this.#withHint(transaction, result.answer));
    else if (result.type === 'answered') {
      transaction.hasReadClock ||= result.hasReadClock;
      if (needsLockForTime(transaction, result.hasWritten)) {
        this.runLocked(transaction, statement);
        return;
      }
      statement.digest = result.digest;
      statement.anyIdDigest = result.anyIdDigest;
      // Reads of uncommitted transactions are valid only if the log confirms them.
      transaction.needsLog ||= result.hasWritten || must(transaction.snapshot).ahead > 0;
      const refusal = this.#record(transaction, statement, result.isSetting);
      if (refusal === null) this.#answer(transaction, result.answer);
      else this.end(transaction, refusal);
    } else if (transaction.mode === 'readonly') this.#answer(transaction, cannotWrite());
    else this.runLocked(transaction, statement);
  }

  /**
   * Runs the first write of a deferred transaction, or a statement for which a concurrent one needs the lock. The view
   * checks whether its earlier results are still valid.
   */
  runLocked(transaction: Transaction, statement: Recorded): void {
    const { replica } = this.#node;
    const index = transaction.snapshot?.index ?? 0;
    this.#reading.leave(transaction);
    transaction.snapshot?.pages.close();
    transaction.snapshot = null;
    transaction.draft = null;
    this.#whenLocked(transaction, () => {
      if (this.stateOf(transaction.machine).sqlOrder.hasWriteAfter(index))
        restamp(transaction, replica);
      this.run(transaction, statement);
    });
  }

  /** Replaces the advice to use `slow` where that would not help. */
  #withHint(
    { slow, isBrief, maxSteps, machine }: Transaction,
    error: QuorliteError,
  ): QuorliteError {
    if (error.code !== 'SQL_TIMEOUT' || !error.hint?.includes('slow: true')) return error;
    const { hardSteps = 0, slowSteps = 0 } = machine.settings();
    const mayBeLong = !isBrief && (slow || machine.hasThread);
    if (
      maxSteps === machine.database.limits.writeSteps &&
      maxSteps <= (mayBeLong ? slowSteps : hardSteps)
    )
      return overWriteSteps('transaction', maxSteps);
    const isTokenLimit = isBrief || maxSteps < (machine.database.limits.writeSteps ?? Infinity);
    if (!isTokenLimit && !slow && !this.#node.replica.stateMachine.hasThread) return error;
    const remedy = isTokenLimit
      ? 'use a token with a higher limit'
      : 'raise the cluster setting slowSteps';
    return amendError(error, { hint: `split the transaction, or ${remedy}` });
  }

  #record(transaction: Transaction, statement: Recorded, isSetting: boolean): QuorliteError | null {
    if (isSetting) transaction.settings.push(statement);
    else if (transaction.mode === 'readonly') return null;
    const bytes = statement.bytes.length + NOTE_BYTES;
    transaction.transcript.push(statement);
    transaction.bytes += bytes;
    transaction.claim.force(this.#transcripts, transaction.bytes);
    const { entryBytes } = must(transaction.snapshot).settings;
    if (transaction.bytes + HEADER_BYTES + 3 * transaction.scope.length > entryBytes)
      return tooLong(entryBytes);
    return transaction.holdsLock ? null : this.#transcripts.refusal(transaction.claim.owner, 0);
  }

  /** Commits a transaction with `needsLog`. `propose` is called before the lock is released. */
  commit(transaction: Transaction, hasUnreadIds: boolean, propose: (commit: Commit) => void): void {
    const { holdsLock, machine } = transaction;
    const { lock, sqlOrder } = this.stateOf(machine);
    const left = this.#viewsOf(transaction).leave(transaction, holdsLock && lock.hasSuccessor);
    const { isKept, isSlow } = left ?? { isKept: false, isSlow: transaction.isSlow };
    const snapshot = must(transaction.snapshot);
    snapshot.ahead++;
    const isLong = this.hasLongWrites && (isSlow || snapshot.pages.bytesHeld > LONG_PAGE_BYTES);
    const isOvertaken = holdsLock
      ? isLong && lock.isReserved
      : lock.isHeld || sqlOrder.hasWriteAfter(snapshot.index);
    propose({ transaction, isSlow, isLong, isOvertaken, takesAnyIds: hasUnreadIds && !holdsLock });
    this.end(transaction, null, isKept);
  }

  /** Releases everything that the transaction holds. A running step fails with `why`. */
  end(transaction: Transaction, why: QuorliteError | null, isCurrent: boolean = true): void {
    if (transaction.hasEnded) return;
    transaction.hasEnded = true;
    transaction.claim.close();
    this.#concurrent.delete(transaction);
    this.#viewsOf(transaction).leave(transaction);
    this.#ended(transaction, why);
    const state = this.stateOf(transaction.machine);
    if (--state.transactions === 0)
      for (const views of [this.#writing, this.#reading])
        views.release(transaction.machine.database.id, this.#node.now());
    state.lock.release(transaction, isCurrent && !transaction.machine.isDeleted);
    if (transaction.waiting.length > 0)
      this.#answer(transaction, why ?? transactionEnded('it was rolled back'));
    this.#dispatch([...transaction.queued.values()].flat());
  }

  /** Returns queued steps to the gate, in a new event-loop tick. */
  #dispatch(steps: readonly PendingWrite[] | undefined): void {
    if (!steps?.length) return;
    const { options, replica } = this.#node;
    options.platform.timers.soon(() => {
      for (const write of steps) replica.proposals.route(write);
    });
  }

  #whenLocked(transaction: Transaction, run: () => void): void {
    const granted = (): void => {
      if (transaction.hasEnded) return;
      if (transaction.waiting.some(({ done }) => done !== null)) run();
      else if (this.#node.now() < this.#recallEndsAt)
        this.#node.options.platform.timers.after(RECALL.lookMs, granted);
      else
        this.end(
          transaction,
          transactionEnded('the client disconnected while waiting for the write lock'),
        );
    };
    this.stateOf(transaction.machine).lock.acquire(transaction, granted);
  }

  /**
   * The leader is not notified when a client of another node disconnects, so each of its
   * transactions would hold the lock until it times out. This returns all forwarded steps that
   * wait. Those with a live client are resent, and keep their place in the queue.
   */
  recallWaiters(machine: StateMachine): void {
    const { lock } = this.stateOf(machine);
    const again = failedOutcome(
      'LEADER_CHANGED',
      'the leader returned this waiting request: send it again',
      'not-applied',
    );
    for (const write of lock.waiters.flatMap(({ waiting }) => waiting)) {
      if (write.deadline !== Infinity) continue;
      this.#recallEndsAt = this.#node.now() + RECALL.ms;
      this.#node.replica.proposals.answer(write, again);
    }
  }

  /**
   * Takes a snapshot. A quorum confirms it now for a read-only transaction, and at commit for
   * others.
   */
  #whenReadable(transaction: Transaction, run: () => void): void {
    const { replica, options } = this.#node;
    const { applyWaiters, raft } = replica;
    const { machine } = transaction;
    const take = (): void =>
      machine.betweenEntries((isOpen) => {
        // The gate ends the transactions of a deleted database.
        if (transaction.hasEnded || !isOpen || machine.isDeleted) return;
        transaction.snapshot = takeSnapshot(machine);
        run();
      });
    if (transaction.mode !== 'readonly')
      applyWaiters.wait(Math.max(this.#floor, raft.commit), take);
    else {
      const timeoutMs = options.limits.requestTimeoutMs;
      replica.reads.whenFresh({ consistency: 'linearizable', timeoutMs }, (error) =>
        error ? this.end(transaction, transactionEnded(error.message)) : take(),
      );
    }
  }

  /** Calls `done` once a quorum has confirmed this node's leadership, or with an error. */
  whenConfirmed(done: (error: QuorliteError | null) => void): void {
    const { replica, options } = this.#node;
    const { term } = replica.raft;
    const timeoutMs = options.limits.requestTimeoutMs;
    replica.reads.whenFresh({ consistency: 'linearizable', timeoutMs }, (error) => {
      if (error === null && replica.raft.term === term) done(null);
      else done(transactionEnded(error?.message ?? 'the leader changed'));
    });
  }

  /** Takes the time that the current step has waited or run so far off the transaction's age. */
  #discountRunning(transaction: Transaction): void {
    const { running } = transaction;
    if (running === null) return;
    const now = this.#node.now();
    if (this.hasLongWrites) transaction.begunAt += now - running.since;
    running.since = now;
  }

  #viewsOf({ holdsLock }: Transaction): Views {
    return holdsLock ? this.#writing : this.#reading;
  }

  #answer(transaction: Transaction, results: Answer): void {
    const { waiting, number, queued, recent } = transaction;
    const outcome = outcomeOf(transaction, results);
    const bytes = bytesOf(results);
    transaction.answer = this.#reserve(transaction, bytes) ? outcome : notKept();
    recent?.delete(number - PIPELINE_MAX);
    if (bytes <= RECENT_BYTES) recent?.set(number, outcome);
    this.#dispatch(queued.get(number + 1));
    queued.delete(number + 1);
    transaction.waiting = [];
    // Clients that cannot pipeline, such as libSQL's, send no keep-alive while a result is in transit.
    transaction.idleSince = this.#node.now() + (recent ? 0 : bytes / SLOW_BYTES_PER_MS);
    this.#discountRunning(transaction);
    transaction.running = null;
    for (const write of waiting) this.#node.replica.proposals.answer(write, outcome);
  }

  /**
   * Reserves memory for the transaction's newest response, replacing the previous one. Returns
   * false if it does not fit.
   */
  #reserve({ claim }: Transaction, bytes: number): boolean {
    claim.force(this.#answers, 0);
    const fits = bytes === 0 || this.#answers.refusal(claim.owner, bytes) === null;
    if (fits) claim.force(this.#answers, bytes);
    return fits;
  }

  /** Frees the engine instances and threads. All transactions must have finished. */
  close(): void {
    this.dropIdle(Infinity);
  }
}

/** The outcome of a step, including the transaction's current state. */
export function outcomeOf(transaction: Transaction | undefined, results: Answer): CommandOutcome {
  if (transaction === undefined || transaction.hasEnded)
    return stepOutcome({ state: State.ended, ticket: 0, results });
  const state = transaction.needsLog ? State.writing : State.reading;
  return stepOutcome({ state, ticket: transaction.ticket, results }, transaction.snapshot?.index);
}

/** Below level 4 a commit cannot take the time of its entry, so only the lock keeps times in commit order. */
function needsLockForTime(transaction: Transaction, hasWritten: boolean): boolean {
  const { draft, snapshot, hasReadClock, needsLog } = transaction;
  return (
    draft !== null &&
    must(snapshot).level < Since.commitTime &&
    hasReadClock &&
    (needsLog || hasWritten)
  );
}

function snapshotTooOld(when: string): QuorliteError {
  return transactionEnded(
    `its snapshot was the oldest when ${when}, and nothing was applied`,
    'retry the whole transaction, and keep it short while other writes change many rows',
  );
}

function beginResults({ recent, isLockOnly, maxIdleMs }: Transaction): Answer {
  if (isLockOnly) return [{ rowsAffected: maxIdleMs, lastInsertRowid: 0 }];
  return recent === null ? [] : PIPELINES;
}

function bytesOf(answer: Answer): number {
  let bytes = 0;
  if ('code' in answer) return answer.message.length;
  for (const { columns = [], rows = [] } of answer) {
    for (const { name } of columns) bytes += name.length;
    for (const row of rows) bytes += rowBytes(row);
  }
  return bytes;
}

export function notKept(): CommandOutcome {
  return failedOutcome(
    'RESULT_NOT_KEPT',
    'the response was lost, and the result was too large to keep for a retry',
    'not-applied',
  );
}

function cannotWrite(): QuorliteError {
  return new QuorliteError('SQL_READ_ONLY', 'attempt to write in a read-only transaction', {
    sqliteCode: 'SQLITE_READONLY',
    hint: "use a mode other than 'readonly' and a token with write access",
  });
}

function tooLong(entryBytes: number): QuorliteError {
  return new QuorliteError(
    'ENTRY_TOO_LARGE',
    `the transaction has ended: its statements do not fit into one log entry of ${entryBytes} bytes`,
    { hint: 'use smaller transactions, or raise the cluster setting entryBytes' },
  );
}
