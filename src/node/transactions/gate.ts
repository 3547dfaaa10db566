/**
 * The entry point of interactive transactions and long writes on the leader. It dispatches each step to its
 * transaction, deduplicates resent steps, and enforces `transactionIdleMs` and `transactionMs`. A gate exists from the
 * first step or deferred write until leadership is lost or it has been unused for a while. It serves all databases:
 * each has its own write lock, and they share the limits, the views and the timer. Any node may have a second gate, for
 * its `LocalTransactions`.
 */

import type { TimerHandle } from '../../platform/contract.ts';
import { FLAG_SCRIPT, LOST_TRANSCRIPT } from '../../state-machine/interactive/transcript.ts';
import { reword } from '../../state-machine/legacy/rewording.ts';
import { endOfEncoded } from '../../state-machine/validation/well-formed.ts';
import { amendError, asQuorliteError, badRequest, type QuorliteError } from '../../util/error.ts';
import { ByteReader, malformed } from '../../wire/bytes.ts';
import { type Command, decodeCommand, SEED_BYTES } from '../../wire/command.ts';
import { type DatabaseId, databaseDeleted } from '../../wire/databases.ts';
import {
  COMMIT_CODE,
  FLAG_DISTINCT,
  FLAG_SLOW,
  isStep,
  runsSql,
  STEP_CODE,
} from '../../wire/operation.ts';
import * as Since from '../../wire/since.ts';
import {
  decodeStep,
  FLAG_BRIEF,
  FLAG_CONCURRENT,
  FLAG_KEEP_ALIVE,
  FLAG_PIPELINED,
  FLAG_UNREAD_IDS,
  idleLimitMs,
  isLockOnly,
  PIPELINE_MAX,
  type Step,
  type TransactionMode,
  transactionEnded,
} from '../../wire/transaction-steps.ts';
import { machineOf } from '../in-database.ts';
import type { NodeInside } from '../inside.ts';
import { overloaded } from '../overloaded.ts';
import { ADMIN, Claim } from '../pools.ts';
import type { Running } from '../statements-contract.ts';
import { encodeCommand } from '../writes/encode-command.ts';
import {
  commandBytes,
  type LongWrite,
  type PendingWrite,
  type WriteGate,
} from '../writes/pending-write.ts';
import { type Commit, encodeCommit } from './commit.ts';
import { databaseField, describeWrite, tokenName } from './long-writes.ts';
import { type ActiveDatabase, notKept, OpenTransactions, outcomeOf } from './open-transactions.ts';
import { newDraft, type Transaction } from './transaction.ts';

/** Interval for checking transaction timeouts. */
const CHECK_MS = 100;
/** The gate, with its engine instances and abort reasons, closes this long after the last step. */
const LINGER_MS = 60_000;
/** Minimum number of finished transactions that are remembered. */
const MAX_FINISHED = 1024;
/**
 * Steps run synchronously for at most this long. Otherwise an in-process client would starve the
 * event loop.
 */
const SLICE_MS = 5;
/** The holder of a bare lock sends keep-alives, so silence means that its process has died. */
const LOCK_IDLE_MS = 2000;
/**
 * A driver that held the write lock under the previous leader may have returned row ids to its application. A new leader
 * lets it commit first, by delaying the other drivers for this long.
 */
const SUCCESSION_MS = 300;
const TICKET_BYTES = 6;
const LISTED_SQL_BYTES = 8192;
/** The leader logs a write that makes others wait for this long. */
const REPORT_MS = 1000;

/** A commit whose transcript is being proposed. */
interface Proposal {
  /** The command that the client sent. */
  readonly original: Uint8Array;
  /** Null if the transaction was lost. */
  readonly commit: Commit | null;
  /** The value of `SqlOrder.count` while this is the newest SQL write. */
  readonly ordinal: number;
}

export interface GateHooks {
  /** Must close the gate. */
  unused(): void;
  /** Calls `done` when this node knows of every revocation so far. Absent on the leader, which applies them first. */
  confirmTokens?(done: (error: QuorliteError | null) => void): void;
}

export class TransactionGate implements WriteGate {
  readonly #node: NodeInside;
  readonly #hooks: GateHooks;
  readonly #open: OpenTransactions;
  /** The long writes that were logged. */
  readonly #reported = new WeakSet<LongWrite>();
  readonly #byId = new Map<string, Transaction>();
  readonly #ends = new Map<string, { ticket: number; why: QuorliteError | null }>();
  readonly #commits = new Map<PendingWrite, Proposal>();
  /** The databases that may have a long write before the next check. Every message to a follower asks for those. */
  readonly #suspects = new Set<ActiveDatabase>();
  #timer: TimerHandle;
  #usedAt: number;
  /** Arrival time of the first step in this event-loop tick, or null. */
  #sliceStart: number | null = null;

  constructor(node: NodeInside, hooks: GateHooks) {
    this.#node = node;
    this.#hooks = hooks;
    this.#open = new OpenTransactions(node, ({ id, ticket }, why) => this.#ended(id, ticket, why));
    this.#usedAt = node.now();
    this.#timer = node.options.platform.timers.after(CHECK_MS, () => this.#checkTimeouts());
  }

  get longWrite(): LongWrite | null {
    const all = [...this.#open.databases.values()].flatMap((one) => this.#longWriteOf(one) ?? []);
    return all.sort((a, b) => a.startedAt - b.startedAt)[0] ?? null;
  }

  #longWriteOf(state: ActiveDatabase): LongWrite | null {
    const running = this.#longStatementOf(state);
    if (running === null) return state.long.current;
    return (running.status ??= {
      ...describeWrite(this.#node, running.command),
      startedAt: running.since,
    });
  }

  get hasLongWrite(): boolean {
    for (const state of this.#suspects)
      if (state.long.isActive || this.#longStatementOf(state) !== null) return true;
    return false;
  }

  /** The lock holder's statement, if it has been running for a while. */
  #longStatementOf({ lock }: ActiveDatabase): Transaction['running'] {
    const { running, snapshot } = lock.holder ?? {};
    return running && snapshot && this.#node.now() - running.since >= CHECK_MS ? running : null;
  }

  defer(write: PendingWrite, isLong: boolean): void {
    this.#usedAt = this.#node.now();
    const { commit, ordinal } = this.#commits.get(write) ?? {};
    // A deleted database defers nothing.
    const state = this.#open.stateOf(machineOf(this.#node.replica.stateMachine, write.database));
    const isLast = ordinal === state.sqlOrder.count && !state.lock.isHeld;
    // A deferred commit loses its place in the log.
    if (commit)
      this.#putTranscript(write, decodeCommand(commandBytes(write)), {
        ...commit,
        isSlow: commit.isSlow || commit.transaction.slow,
        isOvertaken: commit.isOvertaken || !isLong || !isLast,
      });
    this.#suspects.add(state);
    if (isLong) state.long.add(write);
    else state.long.postpone(write);
  }

  #putTranscript(write: PendingWrite, command: Command, commit: Commit | null): void {
    const operation = commit === null ? LOST_TRANSCRIPT : encodeCommit(commit, this.#node.replica);
    write.command = encodeCommand(command, operation, command.scope, command);
  }

  cancel(id: number, error: QuorliteError): boolean {
    for (const { lock, long } of this.#open.databases.values()) {
      if (long.cancel(id, error)) return true;
      if (lock.holder?.running?.status?.id !== id) continue;
      this.#open.end(lock.holder, error);
      return true;
    }
    return false;
  }

  *running(): Iterable<Running> {
    const { stateMachine } = this.#node.replica;
    const states = [...this.#open.databases.values()];
    const queued = new Set(states.flatMap(({ lock }) => lock.waiters));
    for (const transaction of this.#byId.values()) {
      const { lock, long } = this.#open.stateOf(transaction.machine);
      const isBusy = transaction.answer === null;
      yield {
        key: transaction,
        kind: 'transaction',
        ...databaseField(stateMachine, transaction.machine.database.id),
        mode: transaction.mode,
        state: queued.has(transaction) ? 'waiting' : isBusy ? 'running' : 'idle',
        token: tokenName(this.#node, transaction.scope) ?? null,
        sql: newestSql(transaction),
        startedAt: transaction.arrivedAt,
        ...(transaction === lock.holder && { waitingWriters: lock.waiting + long.waiting }),
        cancel: () => this.#open.end(transaction, cancelledByOperator()),
      };
    }
    for (const { lock, long } of states) {
      if (long.running === null) continue;
      const { status, isProposed } = long.running;
      const { id, database, token, sql, startedAt, steps, maxSteps } = status;
      yield {
        key: status,
        kind: 'write',
        ...databaseField(stateMachine, database),
        state: isProposed ? 'committed' : 'running',
        token: token || null,
        sql,
        startedAt,
        waitingWriters: lock.waiting + long.waiting,
        ...(maxSteps > 0 && { progress: { steps, maxSteps } }),
        cancel: (error) => long.cancel(id, error),
      };
    }
  }

  holds(code: number, database: DatabaseId): boolean {
    return runsSql(code) && this.#open.databases.get(database)?.lock.isHeld === true;
  }

  has(database: DatabaseId): boolean {
    return this.#open.databases.has(database);
  }

  /** What this gate knows of a transaction. */
  stateOf(database: DatabaseId, id: string): 'open' | 'ended' | undefined {
    const key = `${database}:${id}`;
    return this.#byId.has(key) ? 'open' : this.#ends.has(key) ? 'ended' : undefined;
  }

  take(write: PendingWrite): void {
    const { options, replica } = this.#node;
    const command = decodeCommand(commandBytes(write));
    const state = this.#open.databases.get(write.database);
    if (command.body[0] !== STEP_CODE && state?.long.join(write, command)) return;
    if (!isStep(command.body[0])) state!.lock.hold(write);
    else if (this.#isSliceUsedUp())
      options.platform.timers.soon(() => replica.proposals.route(write));
    else {
      try {
        const step = decodeStep(command.body);
        this.#step(write, command, { ...step, id: `${write.database}:${step.id}` });
      } catch (error) {
        this.#conclude(write, asQuorliteError(error, 'not-applied'));
      }
    }
  }

  #isSliceUsedUp(): boolean {
    this.#usedAt = this.#node.now();
    if (this.#sliceStart !== null) return this.#usedAt - this.#sliceStart > SLICE_MS;
    this.#sliceStart = this.#usedAt;
    this.#node.options.platform.timers.soon(() => {
      this.#sliceStart = null;
    });
    return false;
  }

  #step(write: PendingWrite, command: Command, step: Step): void {
    const { id, ticket, action } = step;
    if (this.#byId.get(id)?.machine.isDeleted)
      this.#open.end(this.#byId.get(id)!, databaseDeleted());
    const named = this.#byId.get(id);
    const { scope = '', maxSteps = Infinity } = command;
    const isPipelined = (step.flags & FLAG_PIPELINED) !== 0 && Boolean(named?.recent);
    // A client that sends a statement without the ticket checks the ticket in the response.
    const isMeant =
      named?.ticket === ticket || (isPipelined && ticket === 0 && action !== 'commit');
    const transaction = isMeant && named?.scope === scope ? named : undefined;
    const { proposals, stateMachine } = this.#node.replica;
    // The node that accepted the step may not know of a revocation yet. A commit is checked when it
    // is applied.
    if (scope && action !== 'commit' && action !== 'rollback') {
      stateMachine.modules?.admitScope(scope, stateMachine.elapsed);
    }
    if (transaction) transaction.origin = write.origin;
    if (step.flags & FLAG_KEEP_ALIVE) {
      if (transaction) transaction.idleSince = Math.max(transaction.idleSince, this.#usedAt);
      proposals.answer(write, outcomeOf(transaction, []));
      return;
    }
    const leftMs = this.#node.replica.succeededAt + SUCCESSION_MS - this.#usedAt;
    if (leftMs > 0 && ticket === 0 && (step.operation || isLockOnly(action, step.flags))) {
      this.#node.options.platform.timers.after(leftMs, () => proposals.route(write));
      return;
    }
    if (step.operation) {
      write.command = encodeCommand(command, step.operation, command.scope, command);
      this.#commitOperation(write, transaction);
      return;
    }
    const isOrdered = isPipelined && (action === 'commit' || step.statement !== undefined);
    if (transaction && isOrdered && this.#queues(write, step, transaction)) return;
    switch (action) {
      case 'commit':
        this.#commit(write, command, step, transaction);
        return;
      case 'rollback':
        // The begin may still be pending, or arrive later.
        if (named) this.#open.end(named, null);
        else if (!this.#ends.has(id)) this.#ended(id, 0, null);
        proposals.answer(write, outcomeOf(undefined, []));
        return;
      case 'statement':
      case 'script':
        if (transaction) this.#statement(write, command, step, transaction);
        // The statement may have overtaken its begin. An empty result asks the client to resend it with the ticket.
        else if (step.flags & FLAG_PIPELINED && ticket === 0 && !this.#ends.has(id))
          proposals.answer(write, outcomeOf(undefined, []));
        else proposals.answer(write, outcomeOf(undefined, this.#why(step) ?? gone()));
        return;
      default:
        if (named) this.#repeated(write, step, named);
        else if (this.#ends.has(id)) throw this.#ends.get(id)!.why ?? gone();
        else this.#begin(write, step, action, scope, maxSteps);
    }
  }

  /** Proposes a `connection` operation. It checks its own base, so without the lock it is an ordinary write. */
  #commitOperation(write: PendingWrite, transaction: Transaction | undefined): void {
    const { proposals } = this.#node.replica;
    if (!transaction?.isLockOnly || transaction.answer === null) {
      proposals.route(write);
      return;
    }
    proposals.enqueue(write);
    transaction.answer = null;
    transaction.idleSince = Infinity;
    // If the operation is deferred, a write that had been let through would overtake it and make it conflict.
    this.#open
      .stateOf(transaction.machine)
      .lock.whenDrained(() => this.#open.end(transaction, null));
  }

  /** Queues a pipelined step unless its predecessor has finished. */
  #queues(write: PendingWrite, { number }: Step, transaction: Transaction): boolean {
    const ahead = number - transaction.number;
    if (ahead <= (transaction.answer === null ? 0 : 1)) return false;
    if (ahead > PIPELINE_MAX) throw badRequest(`at most ${PIPELINE_MAX} steps may be in flight`);
    const duplicates = transaction.queued.get(number)?.filter(({ done }) => done) ?? [];
    transaction.queued.set(number, [...duplicates, write]);
    return true;
  }

  #begin(
    write: PendingWrite,
    { id, number, flags }: Step,
    action: TransactionMode,
    scope: string,
    maxSteps: number,
  ): void {
    const { limits, platform } = this.#node.options;
    const { databases } = this.#node.replica.stateMachine;
    const machine = databases.get(write.database);
    if (machine === undefined) {
      this.#awaitDatabase(write);
      return;
    }
    const mode = action === 'deferred' && flags & FLAG_CONCURRENT ? 'concurrent' : action;
    // From level 3 on, every future leader supports pipelining.
    const pipelines =
      (flags & FLAG_PIPELINED) !== 0 &&
      this.#node.replica.stateMachine.level >= Since.pipelinedTransactions;
    const owner = ownerOf(id);
    const lockOnly = isLockOnly(action, flags);
    const idleMs = Math.min(limits.transactionIdleMs, lockOnly ? LOCK_IDLE_MS : Infinity);
    // Read-only transactions may use only half of the slots, and tokens leave a reserve.
    const part = (mode === 'readonly' ? 1 / 2 : 1) * (owner === ADMIN ? 1 : 7 / 8);
    if (this.#byId.size >= limits.maxTransactions * part)
      throw overloaded(`${this.#byId.size} transactions are open`, 'maxTransactions');
    // A database may hold as many slots as are still free.
    const own = databases.count > 1 ? this.#open.stateOf(machine).transactions : 0;
    if (own >= limits.maxTransactions * part - this.#byId.size)
      throw overloaded(`${own} transactions are open in this database`, 'maxTransactions');
    const random = new Uint8Array(SEED_BYTES + TICKET_BYTES);
    platform.entropy.fill(random);
    const transaction: Transaction = {
      id,
      machine,
      ticket: random.slice(SEED_BYTES).reduce((ticket, byte) => ticket * 256 + byte, 1),
      mode,
      isLockOnly: lockOnly,
      hasReadClock: false,
      draft: mode === 'concurrent' ? newDraft() : null,
      scope,
      claim: new Claim(owner),
      slow: (flags & FLAG_SLOW) !== 0,
      isBrief: (flags & FLAG_BRIEF) !== 0,
      maxSteps: Math.min(maxSteps, machine.database.limits.writeSteps ?? Infinity),
      seed: random.slice(0, SEED_BYTES),
      snapshot: null,
      holdsLock: false,
      isSlow: false,
      isInThread: false,
      needsLog: false,
      hasEnded: false,
      transcript: [],
      settings: [],
      bytes: 0,
      numbers: new Set([number]),
      number,
      waiting: [write],
      answer: null,
      queued: new Map(),
      recent: pipelines ? new Map() : null,
      running: null,
      arrivedAt: this.#usedAt,
      begunAt: Infinity,
      idleSince: Infinity,
      maxIdleMs: idleLimitMs(flags, idleMs),
      origin: write.origin,
    };
    this.#byId.set(id, transaction);
    this.#open.begin(transaction);
  }

  /** The node that accepted the step may have applied the creation of its database before this one. */
  #awaitDatabase(write: PendingWrite): void {
    const { replica } = this.#node;
    this.#open.whenConfirmed((error) => {
      if (replica.stateMachine.databases.get(write.database)) replica.proposals.route(write);
      else this.#conclude(write, error ?? databaseDeleted());
    });
  }

  #statement(write: PendingWrite, command: Command, step: Step, transaction: Transaction): void {
    if (transaction.answer === null || transaction.numbers.has(step.number)) {
      this.#repeated(write, step, transaction);
      return;
    }
    // Copy the bytes, because a view would retain the whole frame.
    const bytes = new Uint8Array(step.statement!);
    if (endOfEncoded(bytes, 0, bytes.length) !== bytes.length) throw malformed('statement');
    transaction.numbers.add(step.number);
    transaction.number = step.number;
    transaction.waiting = [write];
    transaction.answer = null;
    transaction.idleSince = Infinity;
    transaction.running = { command, since: this.#usedAt };
    const statement = {
      bytes,
      position:
        transaction.mode === 'readonly' ? transaction.numbers.size : transaction.transcript.length,
      flags: (step.flags & FLAG_DISTINCT) | (step.action === 'script' ? FLAG_SCRIPT : 0),
      wall: 0,
      digest: 0,
    };
    const isFirstWrite = transaction.mode === 'deferred' && !transaction.holdsLock && writes(bytes);
    if (isFirstWrite) this.#open.runLocked(transaction, statement);
    else if (transaction.scope && this.#hooks.confirmTokens) {
      this.#hooks.confirmTokens((error) => {
        const why = error ? transactionEnded(error.message) : this.#tokenError(transaction.scope);
        if (why !== null) this.#open.end(transaction, why);
        else if (!transaction.hasEnded) this.#open.run(transaction, statement);
      });
    } else this.#open.run(transaction, statement);
  }

  /** Handles a step that must not run. A duplicate of the newest step, or of a pipelined one, gets the same response. */
  #repeated(write: PendingWrite, { number }: Step, transaction: Transaction): void {
    const { proposals } = this.#node.replica;
    const { recent, numbers } = transaction;
    if (number !== transaction.number && recent !== null && numbers.has(number))
      proposals.answer(write, recent.get(number) ?? notKept());
    else if (number !== transaction.number)
      proposals.answer(write, outcomeOf(transaction, outOfOrder()));
    else if (transaction.answer !== null) proposals.answer(write, transaction.answer);
    else transaction.waiting = [...transaction.waiting.filter(({ done }) => done), write];
  }

  #commit(write: PendingWrite, command: Command, step: Step, transaction?: Transaction): void {
    const state = this.#open.databases.get(write.database);
    const mayLog = command.body[0] === COMMIT_CODE;
    const propose = (commit: Commit | null): void => {
      const ordinal = (state?.sqlOrder.count ?? 0) + 1;
      this.#commits.set(write, { original: commandBytes(write), commit, ordinal });
      this.#putTranscript(write, command, commit);
      if (commit?.isLong) {
        this.#suspects.add(state!);
        state!.long.add(write);
      }
      // Any SQL entry would discard the trial.
      else if (transaction === undefined && state?.long.isActive) state.lock.hold(write);
      else if (transaction?.draft && state?.lock.isHeld) state.lock.hold(write);
      else this.#node.replica.proposals.enqueue(write);
    };
    if (transaction === undefined) {
      // Unless the transaction is known to have failed here, only the log can show whether an
      // earlier attempt committed.
      const why = this.#why(step);
      if (why !== null || !mayLog) throw why ?? gone();
      propose(null);
    } else if (transaction.answer === null || (transaction.needsLog && !mayLog)) {
      const why = transactionEnded('the commit arrived before its last statement had finished');
      this.#open.end(transaction, why);
      throw why;
    } else if (transaction.needsLog)
      this.#open.commit(transaction, (step.flags & FLAG_UNREAD_IDS) !== 0, propose);
    else {
      const { snapshot, mode } = transaction;
      this.#open.end(transaction, null);
      if (snapshot === null || mode === 'readonly') this.#conclude(write, null, snapshot?.index);
      else this.#open.whenConfirmed((error) => this.#conclude(write, error, snapshot.index));
    }
  }

  /**
   * Completes a write without a log entry. It is deferred, because sessions must number a write
   * before it completes.
   */
  #conclude(write: PendingWrite, error: QuorliteError | null, index: number = 0): void {
    const { options, replica } = this.#node;
    options.platform.timers.soon(() =>
      replica.proposals.answer(
        write,
        error ? { ok: false, index: 0, error } : { ok: true, index, result: { type: 'done' } },
      ),
    );
  }

  #ended(id: string, ticket: number, why: QuorliteError | null): void {
    this.#byId.delete(id);
    this.#ends.set(id, { ticket, why });
    if (this.#ends.size < 2 * MAX_FINISHED) return;
    for (const old of [...this.#ends.keys()].slice(0, MAX_FINISHED)) this.#ends.delete(old);
  }

  /** The error that aborted the step's transaction, if known. */
  #why({ id, ticket }: Step): QuorliteError | null {
    const end = this.#ends.get(id);
    if (!end?.why || (end.ticket !== ticket && ticket !== 0)) return null;
    return end.why.code === 'TRANSACTION_ENDED' ? end.why : transactionEnded(end.why.message);
  }

  #checkTimeouts(): void {
    const { options, shuttingDown } = this.#node;
    const now = this.#node.now();
    for (const transaction of [...this.#byId.values()]) {
      if (transaction.machine.isDeleted) {
        this.#open.end(transaction, databaseDeleted());
        continue;
      }
      // Its statement or result may be crossing a slow link between nodes.
      if (this.#node.timeouts.movingLink(transaction.origin)?.bytesPerSecond)
        transaction.idleSince = Math.max(transaction.idleSince, now);
      const isDismissed = shuttingDown && transaction.begunAt < Infinity;
      const why = isDismissed
        ? transactionEnded('the node that runs it is shutting down')
        : (this.#tokenError(transaction.scope) ?? this.#overdue(transaction, now));
      if (why === null) continue;
      if (transaction.holdsLock) {
        options.logger.warn('write lock revoked', { reason: why.message });
        this.#open.recallWaiters(transaction.machine);
      }
      this.#open.end(transaction, why);
    }
    this.#open.limitSnapshots([...this.#byId.values()]);
    this.#open.dropIdle(now - LINGER_MS);
    this.#suspects.clear();
    for (const state of this.#open.databases.values()) this.#checkWrites(state, now);
    for (const write of this.#commits.keys()) if (write.done === null) this.#commits.delete(write);
    this.#timer = options.platform.timers.after(CHECK_MS, () => this.#checkTimeouts());
    if (this.#byId.size === 0 && now - this.#usedAt > LINGER_MS) this.#hooks.unused();
  }

  #checkWrites(state: ActiveDatabase, now: number): void {
    const { lock, long } = state;
    lock.prune();
    const revoked = this.#tokenError(long.running?.scope);
    if (revoked !== null) long.cancel(long.current!.id, revoked);
    long.check(now);
    if (long.isActive) this.#usedAt = now;
    if (long.isActive || lock.holder?.running) this.#suspects.add(state);
    this.#report(this.#longWriteOf(state), now);
  }

  #report(write: LongWrite | null, now: number): void {
    if (write === null || this.#reported.has(write) || now - write.startedAt < REPORT_MS) return;
    const { id, token, sql, startedAt } = write;
    this.#reported.add(write);
    const ms = Math.round(now - startedAt);
    this.#node.options.logger.info('long write is running: other SQL writes wait', {
      id,
      ...databaseField(this.#node.replica.stateMachine, write.database),
      token,
      sql,
      ms,
    });
  }

  /** The error for a write whose token was revoked or has expired, or null. */
  #tokenError(scope: string | undefined): QuorliteError | null {
    const { modules, elapsed } = this.#node.replica.stateMachine;
    try {
      if (scope) modules?.admitScope(scope, elapsed);
      return null;
    } catch (error) {
      return reword(asQuorliteError(error, 'not-applied'));
    }
  }

  #overdue(
    { idleSince, maxIdleMs, begunAt, running, waiting, machine }: Transaction,
    now: number,
  ): QuorliteError | null {
    const { transactionIdleMs, transactionMs } = this.#node.options.limits;
    if (now - idleSince > maxIdleMs) {
      const note = maxIdleMs > transactionIdleMs ? ', doubled for a distant client' : '';
      return transactionEnded(
        `it was idle for ${maxIdleMs} ms (limit transactionIdleMs${note})`,
        'do not await other work while a transaction is open; a write outside it blocks until the transaction finishes',
      );
    }
    const isAwaited = running !== null && waiting.some(({ done }) => done !== null);
    const until = isAwaited && this.#open.hasLongWrites ? running.since : now;
    const { transactionMs: ownMs = Infinity } = machine.database.limits;
    if (until - begunAt > ownMs && ownMs <= transactionMs) {
      return transactionEnded(
        `it was open for ${ownMs} ms (limit transactionMs of this database)`,
        'use shorter transactions, or raise that limit with databases.setLimits',
      );
    }
    if (until - begunAt <= transactionMs) return null;
    return transactionEnded(
      `it was open for ${transactionMs} ms (limit transactionMs)`,
      'use shorter transactions, or raise that limit on all nodes',
    );
  }

  close(why?: QuorliteError): PendingWrite[] {
    // Restore the original commands. With a transcript, the next leader would mix this leader's
    // timestamps into its own.
    for (const [write, { original }] of this.#commits) write.command = original;
    this.#node.options.platform.timers.cancel(this.#timer);
    const writes = [...this.#open.databases.values()].flatMap(({ long, lock }) => [
      ...long.close(),
      ...lock.close(),
    ]);
    for (const transaction of [...this.#byId.values()]) {
      // A transaction that has not begun is resent to the next leader.
      if (transaction.begunAt === Infinity) {
        writes.push(...transaction.waiting.splice(0), ...[...transaction.queued.values()].flat());
        transaction.queued.clear();
      }
      this.#open.end(transaction, why ?? transactionEnded('the leader changed'));
    }
    this.#open.close();
    return writes;
  }
}

/** The token in the prefix that `ownedStep` gave an id. With auditing, the API secret gets a prefix too. */
function ownerOf(id: string): string {
  const [prefix, length] = /^\d+:(\d+) /.exec(id) ?? [];
  const owner = prefix ? id.slice(prefix.length, prefix.length + Number(length)) : ADMIN;
  return owner === 'api' || owner === 'local' ? ADMIN : owner;
}

/** Whether the first keyword shows that the statement writes. The view detects other writes. */
function writes(statement: Uint8Array): boolean {
  const input = new ByteReader(statement);
  const head = input.raw(Math.min(input.uint(), 16));
  return /^\s*(?:insert|update|delete|replace)\s/i.test(String.fromCharCode(...head));
}

/** A read-only transaction does not retain the statements that have finished. */
function newestSql({ running, transcript, mode }: Transaction): string {
  const bytes = running ? decodeStep(running.command.body).statement : transcript.at(-1)?.bytes;
  if (bytes === undefined) return `BEGIN ${mode.toUpperCase()}`;
  const input = new ByteReader(bytes);
  return new TextDecoder().decode(input.raw(Math.min(input.uint(), LISTED_SQL_BYTES)));
}

function cancelledByOperator(): QuorliteError {
  const error = transactionEnded(
    'an operator cancelled it, and nothing was applied',
    'ask the operator before you retry it',
  );
  return amendError(error, { retryable: false });
}

function gone(): QuorliteError {
  return transactionEnded('the leader has changed, or the node that ran it no longer has it');
}

function outOfOrder(): QuorliteError {
  return badRequest('the statements of a transaction must be sent sequentially, and only once');
}
