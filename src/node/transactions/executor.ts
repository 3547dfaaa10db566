/** Carries out the effects of `transitions.ts` on the node's views, write locks and log, and feeds their results back. */

import type { StateMachine } from '../../state-machine/contract.ts';
import { reword } from '../../state-machine/replay/rewording.ts';
import type { ClusterSettings } from '../../state-machine/settings/settings.ts';
import { must, unreachable } from '../../util/assert.ts';
import { amendError, asQuorliteError, type QuorliteError } from '../../util/error.ts';
import type { LoanGrant } from '../../wire/control-results.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import type { NodeProbe } from '../metrics/monitor.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import { isLeaderChange } from '../writes/write-errors.ts';
import type { SqlOrder } from '../writes/write-queues.ts';
import type { Borrower } from './borrower.ts';
import { type Commit, restamp } from './commit.ts';
import type { ActiveDatabase, BareLock, Holder, Request, Transaction } from './holder.ts';
import type { Host } from './host.ts';
import { IdBlocks } from './id-blocks.ts';
import type { Loan } from './loan.ts';
import { recordLock } from './lock-records.ts';
import { LongWrites, nameOf, overWriteSteps } from './long-writes.ts';
import { both, type Confirmed, commitCheck, type ReadCheck } from './read-checks.ts';
import { type Effect, type Input, Transitions } from './transitions.ts';
import { Turns } from './turns.ts';
import { Views } from './views.ts';
import { type Snapshot, WriteLock } from './write-lock.ts';

/** How often a holder checks whether its database is still held. */
const HELD_POLL_MS = 50;

/** What a gate for `LocalTransactions` needs. */
export interface Local {
  readonly borrower: Borrower;
  /** Whether this replica has applied the opening of all the node's sessions. */
  knowsSessions(): boolean;
  /** Whether this node lags, so that transactions must begin on the leader. */
  isBehind(): boolean;
  /** Calls `done` when this node knows of every revocation so far. The leader applies them first. */
  confirmTokens(done: Confirmed): void;
}

export interface ExecutorHooks {
  /** `why` is null if the client finished it. `reads` is absent if it has nothing to confirm. */
  ended(holder: Holder, why: QuorliteError | null, reads: ReadCheck | undefined): void;
  propose(request: Request, commit: Commit): void;
  /** Absent in the leader's gate. */
  readonly local?: Local | undefined;
}

export class Executor {
  readonly databases: Map<DatabaseId, ActiveDatabase> = new Map();
  readonly turns: Turns;
  readonly #host: Host;
  readonly #hooks: ExecutorHooks;
  readonly #transitions: Transitions;
  readonly #writing: Views;
  readonly #reading: Views;
  readonly #ids: IdBlocks;
  /** Every entry committed by earlier leaders is at or before this index. */
  readonly floor: number;

  constructor(host: Host, hooks: ExecutorHooks) {
    const { options, replica } = host;
    const engine = () => replica.stateMachine.engine;
    this.#host = host;
    this.#hooks = hooks;
    this.#writing = new Views(options, engine);
    this.#reading = new Views(options, engine);
    this.#ids = new IdBlocks(host, hooks.local?.borrower);
    this.floor = replica.raft.lastIndex;
    this.turns = new Turns({
      now: () => host.now(),
      endTurn: (transaction) => this.send(transaction, { type: 'endTurn' }),
    });
    this.#transitions = new Transitions({
      limits: options.limits,
      isLocal: hooks.local !== undefined,
      lend: (loan) => this.#lend(loan),
      hasLongWrites: () => engine().capabilities.stepLimit,
      isShuttingDown: () => host.shuttingDown,
      turnOf: (transaction, statement) => this.turns.admit(transaction, statement),
    });
  }

  get #probe(): NodeProbe | undefined {
    return this.#host.options.monitor?.statements;
  }

  send(holder: Holder, input: Input): void {
    for (const effect of this.#transitions.apply(holder, input, this.#host.now()))
      this.#execute(holder, effect);
  }

  end(holder: Holder, why: QuorliteError | null): void {
    this.send(holder, { type: 'end', why });
  }

  #execute(holder: Holder, effect: Effect): void {
    const { proposals } = this.#host.replica;
    const { timers } = this.#host.options.platform;
    const { database, machine } = holder;
    switch (effect.type) {
      case 'respond':
        for (const write of effect.writes) proposals.answer(write, effect.outcome);
        break;
      case 'dispatch':
        timers.soon(() => {
          for (const write of effect.writes) proposals.route(write);
        });
        break;
      case 'acquireLock':
        if (holder.kind === 'transaction') this.#reading.leave(holder);
        effect.discarded?.pages.close();
        if (effect.discarded === null) this.#acquireFirst(holder);
        else database.lock.acquire(holder);
        break;
      case 'leaveLock':
        effect.transaction.view.isSlow =
          this.#writing.leave(effect.transaction)?.isSlow ?? effect.transaction.view.isSlow;
        this.#reportHold(holder, null);
        this.#checkLoan(holder, holder.snapshot);
        database.lock.release(holder, null, false);
        break;
      case 'sleep':
        if (effect.ms === 0) timers.soon(() => this.send(holder, { type: 'woke' }));
        else timers.after(effect.ms, () => this.send(holder, { type: 'woke' }));
        break;
      case 'proposeLocked':
        proposals.enqueue(effect.write);
        // If the operation is deferred, a write that had been let through would overtake it and make it conflict.
        this.#whenDrained(machine.database.id, () => this.end(holder, null));
        break;
      case 'proposeKeepingLock':
        effect.discarded?.pages.close();
        proposals.enqueue(effect.write);
        break;
      case 'record':
        recordLock(this.#host, machine.database.id, effect.lock, (outcome) => {
          if (outcome.ok) this.send(holder, { type: 'recorded' });
          // Otherwise the gate closes next, and the record may still commit for the next leader.
          else if (!isLeaderChange(outcome.error)) this.end(holder, outcome.error);
        });
        break;
      case 'proposeUnlocked':
        proposals.route(effect.write);
        break;
      case 'conclude':
        this.conclude(effect.write, effect.error ?? null, effect.index);
        break;
      case 'confirm':
        this.whenConfirmed((error) => this.conclude(effect.write, error, effect.index));
        break;
      case 'logRevocation':
        this.#host.options.logger.warn('write lock revoked', {
          ...nameOf(machine),
          reason: effect.why.message,
        });
        break;
      case 'release':
        if (holder.kind === 'transaction') {
          this.#viewsOf(holder).leave(holder);
          if (!effect.isProposed) this.turns.ended(holder, effect.why);
        }
        this.#hooks.ended(
          holder,
          effect.why,
          effect.isProposed ? undefined : this.#readCheck(holder, effect.snapshot),
        );
        if (effect.snapshot !== null || holder.kind === 'lock')
          this.#reportHold(holder, effect.why);
        if (--database.holders === 0)
          for (const views of [this.#writing, this.#reading])
            views.release(machine.database.id, this.#host.now());
        database.lock.release(holder, effect.snapshot, effect.isCurrent);
        break;
      case 'confirmToken':
        this.#hooks.local!.confirmTokens((error) => {
          const why = error ? transactionEnded(error.message) : this.tokenError(holder.scope);
          this.send(holder, why ? { type: 'end', why } : { type: 'tokenConfirmed' });
        });
        break;
      case 'takeSnapshot':
        this.#takeSnapshot(holder);
        break;
      case 'restamp':
        restamp(effect.transaction, this.#wall(effect.transaction));
        break;
      case 'run':
        this.#run(effect.transaction);
        break;
      case 'leaveView':
        this.#leaveView(effect.transaction);
        break;
      case 'propose':
        if (effect.isKept) this.#addPending(effect.request, effect.commit);
        this.#propose(effect.request, effect.commit);
        this.send(holder, { type: 'end', why: null, isCurrent: effect.isKept });
        break;
      default:
        unreachable(effect);
    }
  }

  /**
   * For a holder that has had no snapshot. Unless it is speculative or a loan, a quorum confirms first that this node has every
   * acknowledged write. Doing so under the lock would delay the other writers.
   */
  #acquireFirst(holder: Holder): void {
    const { state, database } = holder;
    const confirmed: Confirmed = (error) => {
      if (holder.state !== state) return;
      if (error) this.end(holder, error);
      else database.lock.acquire(holder);
    };
    if (holder.kind === 'lock' ? holder.isLoan : holder.isSpeculative) confirmed(null);
    // The leader applies its log before it grants the lock.
    else if (!this.#hooks.local) this.#termCheck(this.#host.replica.raft.term)(confirmed);
    else this.#whenFresh((error) => confirmed(error && transactionEnded(error.message)));
  }

  /** A quorum has confirmed the snapshots of read-only transactions, and of local ones without a loan. */
  #readCheck(holder: Holder, snapshot: Snapshot | null): ReadCheck | undefined {
    if (snapshot === null || !holder.isSpeculative || holder.mode === 'readonly') return undefined;
    if (this.#hooks.local && !snapshot.loan) return undefined;
    this.#checkLoan(holder, snapshot);
    const isLeaderCurrent = this.#termCheck(snapshot.loan?.term ?? this.#host.replica.raft.term);
    return snapshot.pending ? both(isLeaderCurrent, snapshot.pending) : isLeaderCurrent;
  }

  /** Only the leader knows whether a loan was still valid. It must be asked before the holder leaves the lock. */
  #checkLoan({ holdsLock, isSpeculative, machine }: Holder, snapshot: Snapshot | null): void {
    if (!isSpeculative || !holdsLock || !snapshot?.loan) return;
    const check = this.#hooks.local!.borrower.checkLoan(machine.database.id, snapshot.loan);
    snapshot.pending = both(snapshot.pending, check);
  }

  /** Passes when a quorum has confirmed the leader of `term`. */
  #termCheck(term: number): ReadCheck {
    const { replica, options } = this.#host;
    const timeoutMs = options.limits.requestTimeoutMs;
    const request = { consistency: 'linearizable', timeoutMs, readsNothing: true } as const;
    return (done) =>
      replica.reads.whenFresh(request, (error) => {
        if (error === null && replica.raft.term === term) done(null);
        else done(transactionEnded(error?.message ?? 'the leader changed'));
      });
  }

  #reportHold(holder: Holder, why: QuorliteError | null): void {
    const hasBlocked = holder.holdsLock && holder.database.lock.hasHadWaiters;
    // The node that has borrowed the lock reports its transactions.
    const isLoan = holder.kind === 'lock' && holder.isLoan;
    if (!hasBlocked || isLoan || holder.startedAt === 0) return;
    const statements = holder.kind === 'lock' ? [] : holder.transcript;
    this.#probe?.held(holder.machine.database.id, holder.startedAt, statements, why?.code);
  }

  /**
   * A quorum confirms the snapshot now, unless the leader runs a speculative transaction that may write. That snapshot must
   * already have the writes that followers have acknowledged (rule F6).
   */
  #takeSnapshot(holder: Holder): void {
    const { applyWaiters, raft } = this.#host.replica;
    const take = (): void =>
      betweenEntries(holder, () => {
        if (holder.machine.awaitsIndexCheck) this.#whenReleased(holder, take);
        else this.send(holder, { type: 'snapshotTaken', snapshot: snapshotOf(holder.machine) });
      });
    const isConfirmedNow =
      !holder.isSpeculative || holder.mode === 'readonly' || this.#hooks.local !== undefined;
    if (!isConfirmedNow) applyWaiters.wait(Math.max(this.floor, raft.commitBound), take);
    else
      this.#whenFresh((error) =>
        error ? this.end(holder, transactionEnded(error.message)) : take(),
      );
  }

  /** Calls `run` when the database is no longer held, unless the holder has left its state by then. */
  #whenReleased(holder: Holder, run: () => void): void {
    const { state } = holder;
    this.#host.options.platform.timers.after(HELD_POLL_MS, () => {
      if (holder.state !== state) return;
      if (holder.machine.awaitsIndexCheck) this.#whenReleased(holder, run);
      else run();
    });
  }

  #run(transaction: Transaction): void {
    if (hasOutdatedIndexes(transaction)) {
      this.end(transaction, transactionEnded('the SQL engine changed'));
      return;
    }
    const work = must(transaction.work);
    const { statement } = work;
    // Take the time now: the statement may have waited for the lock, after writes with later timestamps.
    statement.wall = this.#wall(transaction, transaction.transcript.at(-1)?.wall);
    this.#ids.run(this.#viewsOf(transaction), transaction, statement, (result) => {
      if (result.type === 'ended')
        result = { ...result, answer: withHint(transaction, result.answer) };
      if (result.answer) this.#probe?.ranStep(transaction.machine.database.id, work, result.answer);
      this.send(transaction, { type: 'ran', result });
    });
  }

  /** The leader's date never decreases by itself, so only a borrower needs `atLeast`. */
  #wall(transaction: Transaction, atLeast?: number): number {
    const { local } = this.#hooks;
    return local?.borrower.wall(transaction, atLeast) ?? this.#host.replica.proposals.wall();
  }

  #leaveView(transaction: Transaction): void {
    const { database, snapshot, view } = transaction;
    const mayKeep = transaction.holdsLock && !transaction.mayBeRefused;
    const keep = mayKeep && database.lock.canPassOn(must(snapshot));
    const left = this.#viewsOf(transaction).leave(transaction, keep);
    const { isKept, isSlow } = left ?? { isKept: false, isSlow: view.isSlow };
    this.send(transaction, { type: 'leftView', isKept, isSlow });
  }

  /** For a commit whose pages the next holder inherits. */
  #addPending({ write }: Request, { transaction, isOvertaken }: Commit): void {
    const { snapshot, database, needsLog } = transaction;
    if (snapshot === null || !needsLog) return;
    const check = commitCheck(write, isOvertaken, () => database.lock.breakChain());
    snapshot.pending = both(snapshot.pending, check);
  }

  #propose(request: Request, commit: Commit): void {
    const { transaction } = commit;
    const propose = (): void => this.#hooks.propose(request, commit);
    this.turns.committing(transaction, request.write);
    if (transaction.holdsLock) transaction.database.lock.commit(propose);
    else propose();
  }

  #viewsOf(transaction: Transaction): Views {
    return transaction.holdsLock ? this.#writing : this.#reading;
  }

  #granted(
    holder: Holder,
    inherited: Snapshot | null,
    hasWaited: boolean,
    loan: Loan | undefined,
  ): void {
    if (holder.machine.awaitsIndexCheck) {
      // The rebuild of an index needs the lock.
      const { lock } = holder.database;
      lock.release(holder, inherited, false);
      this.#whenReleased(holder, () => lock.acquire(holder));
      return;
    }
    const snapshot = inherited ?? snapshotOf(holder.machine, loan);
    // A fast chain goes into one entry. Otherwise the next holder starts in a new event-loop tick, because a thousand
    // transactions may finish together.
    const mustYield = hasWaited && inherited === null;
    if (holder.kind === 'transaction' && holder.work === null)
      this.#probe?.begun(holder.machine.database.id, holder.arrivedAt);
    this.send(holder, { type: 'granted', snapshot, mustYield });
  }

  #lend({ steps }: BareLock): LoanGrant {
    const { proposals, raft } = this.#host.replica;
    raft.awaitedBy(steps.origin, raft.lastIndex);
    this.#host.replica.wake();
    return { wall: proposals.wall(), index: raft.lastIndex };
  }

  /** The replica proposes queued writes in its next turn. If it cannot, they are drained instead. */
  #whenProposed(database: DatabaseId, run: () => void): void {
    const { options, replica } = this.#host;
    options.platform.timers.soon(() => {
      if (replica.proposals.queues.of(database).isEmpty) run();
      else this.#whenDrained(database, run);
    });
  }

  #whenDrained(database: DatabaseId, run: () => void): void {
    const { proposals, applyWaiters, raft } = this.#host.replica;
    const later = (): void => this.#host.options.platform.timers.soon(run);
    if (!proposals.queues.of(database).isEmpty) proposals.tick(later, database);
    else if (applyWaiters.applied < raft.lastIndex) applyWaiters.wait(raft.lastIndex, later);
    else run();
  }

  #whenFresh(done: Confirmed): void {
    const timeoutMs = this.#host.options.limits.requestTimeoutMs;
    this.#host.replica.reads.whenFresh({ consistency: 'linearizable', timeoutMs }, done);
  }

  /** Calls `done` once a quorum has confirmed this node's leadership, or with an error. */
  whenConfirmed(done: Confirmed): void {
    const { replica } = this.#host;
    const { term } = replica.raft;
    this.#whenFresh((error) => {
      if (error === null && replica.raft.term === term) done(null);
      else done(transactionEnded(error?.message ?? 'the leader changed'));
    });
  }

  /** Completes a write without a log entry. It is deferred, because sessions must number a write before it completes. */
  conclude(write: PendingWrite, error: QuorliteError | null, index: number = 0): void {
    const { options, replica } = this.#host;
    options.platform.timers.soon(() =>
      replica.proposals.answer(
        write,
        error ? { ok: false, index: 0, error } : { ok: true, index, result: { type: 'done' } },
      ),
    );
  }

  /** The error for a write whose token was revoked or has expired, or null. */
  tokenError(scope: string | undefined): QuorliteError | null {
    const { modules, elapsed } = this.#host.replica.stateMachine.main;
    try {
      if (scope) modules?.admitScope(scope, elapsed);
      return null;
    } catch (error) {
      return reword(asQuorliteError(error, 'not-applied'));
    }
  }

  /** Creates the state on first use. `dropIdle` removes it. */
  activate(machine: StateMachine): ActiveDatabase {
    const { id } = machine.database;
    let database = this.databases.get(id);
    if (database !== undefined) return database;
    const { proposals } = this.#host.replica;
    const { sqlOrder } = proposals.queues.of(id);
    const { local } = this.#hooks;
    const lock = local ? this.#borrowedLock(id, local.borrower) : this.#ownLock(id, sqlOrder);
    const long = new LongWrites(this.#host, machine, lock);
    database = { lock, long, sqlOrder, holders: 0, stalledAt: 0 };
    this.databases.set(id, database);
    return database;
  }

  #ownLock(id: DatabaseId, sqlOrder: SqlOrder): WriteLock<Holder> {
    return new WriteLock<Holder>({
      enqueue: (write) => this.#host.replica.proposals.enqueue(write),
      sqlWrites: () => sqlOrder.count,
      whenDrained: (run) => this.#whenDrained(id, run),
      whenProposed: (run) => this.#whenProposed(id, run),
      betweenEntries,
      granted: (holder, inherited, hasWaited) =>
        this.#granted(holder, inherited, hasWaited, undefined),
    });
  }

  /** Only transactions wait in its queue. Other writes wait on the leader. */
  #borrowedLock(id: DatabaseId, borrower: Borrower): WriteLock<Holder> {
    const { proposals } = this.#host.replica;
    const lock: WriteLock<Holder> = new WriteLock<Holder>({
      enqueue: (write) => proposals.route(write),
      sqlWrites: () => proposals.submittedSql,
      whenDrained: (run) => borrower.borrow(id, run, (error) => this.end(must(lock.holder), error)),
      loan: { current: () => borrower.loanOf(id), giveBack: () => borrower.giveBack(id) },
      betweenEntries,
      granted: (holder, inherited, hasWaited) =>
        this.#granted(holder, inherited, hasWaited, borrower.loanOf(id)),
    });
    return lock;
  }

  /** Frees the state of idle databases, and the views and threads that were last used before the time `before`. */
  dropIdle(before: number): void {
    for (const [id, { holders, lock, long }] of this.databases)
      if (holders === 0 && !lock.isHeld && long.waiting === 0) this.databases.delete(id);
    this.#writing.closeIdle(before);
    this.#reading.closeIdle(before);
    this.#ids.dropIdle(before);
  }
}

function betweenEntries(holder: Holder, run: () => void): void {
  holder.machine.betweenEntries((isOpen) => {
    // The gate ends the holders of a deleted database.
    if (holder.state.name !== 'ended' && isOpen && !holder.machine.isDeleted) run();
  });
}

/** Whether its snapshot precedes a switch, and may have an index that needs a rebuild or has had one. */
function hasOutdatedIndexes({ snapshot, machine }: Transaction): boolean {
  if (snapshot?.engineName === machine.engineName) return false;
  return machine.awaitsIndexCheck || machine.schema?.changedAt() !== snapshot?.schemaAt;
}

/** Must be called between two entries. The caller closes `pages`. */
function snapshotOf(machine: StateMachine, loan?: Loan): Snapshot {
  return {
    pages: machine.scratch('expirable'),
    index: machine.applied.index,
    schemaAt: machine.schema?.changedAt() ?? machine.applied.index,
    engineName: machine.engineName,
    settings: machine.settings() as ClusterSettings,
    level: machine.level,
    ahead: 0,
    loan,
  };
}

/** Replaces the advice to use `slow` where that would not help. */
function withHint({ budget, machine }: Transaction, error: QuorliteError): QuorliteError {
  if (error.code !== 'SQL_TIMEOUT' || !error.hint?.includes('slow: true')) return error;
  const { slow, isBrief, maxSteps } = budget;
  const { hardSteps = 0, slowSteps = 0 } = machine.settings();
  const { writeSteps } = machine.database.limits;
  const mayBeLong = !isBrief && (slow || machine.hasThread);
  if (maxSteps === writeSteps && maxSteps <= (mayBeLong ? slowSteps : hardSteps))
    return overWriteSteps('transaction', maxSteps);
  const isTokenLimit = isBrief || maxSteps < (writeSteps ?? Infinity);
  if (!isTokenLimit && !mayBeLong) return error;
  const remedy = isTokenLimit
    ? 'use a token with a higher limit'
    : 'raise the cluster setting slowSteps';
  return amendError(error, { hint: `split the transaction, or ${remedy}` });
}
