/**
 * The entry point of interactive transactions and long writes on the leader. It admits new holders, finds the holder of
 * each step, and answers the steps of those that are gone. A gate exists from the first step or deferred write until
 * leadership is lost or it has been unused for a while. It serves all databases: each has its own write lock, and they
 * share the limits, the views and the timer. Any node may have a second gate, for its `LocalTransactions`.
 */

import type { TimerHandle } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { sessionExpired } from '../../state-machine/sessions/sessions.ts';
import { asQuorliteError, type QuorliteError } from '../../util/error.ts';
import { fitsShare } from '../../util/shares.ts';
import { type Command, decodeCommand } from '../../wire/command.ts';
import { encodeLoanState, type LoanState } from '../../wire/control-results.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { lockUnsupported } from '../../wire/held-lock.ts';
import { COMMIT_CODE, isStep, runsSql, STEP_CODE } from '../../wire/operation.ts';
import * as Since from '../../wire/since.ts';
import {
  decodeStep,
  FLAG_CONFIRM,
  FLAG_EXCLUSIVE,
  FLAG_KEEP_ALIVE,
  FLAG_PIPELINED,
  FLAG_WORKING,
  isLockOnly,
  LOCK_LEASE_MS,
  type Step,
  transactionEnded,
} from '../../wire/transaction-steps.ts';
import { machineOf } from '../in-database.ts';
import { overloaded } from '../overloaded.ts';
import { ADMIN, Claim } from '../pools.ts';
import type { Running } from '../statements-contract.ts';
import {
  commandBytes,
  type LongWrite,
  type PendingWrite,
  type WriteGate,
} from '../writes/pending-write.ts';
import { Commits } from './commits.ts';
import { Executor, type ExecutorHooks, type Local } from './executor.ts';
import { GRACE_MS } from './grace.ts';
import {
  type ActiveDatabase,
  type Holder,
  newHolder,
  RANDOM_BYTES,
  type Request,
  restoredLock,
} from './holder.ts';
import { keyOf, ownerOf } from './holder-keys.ts';
import { type Host, isLoneObject } from './host.ts';
import { forgetLock, lockRecords } from './lock-records.ts';
import type { ReadCheck } from './read-checks.ts';
import { Reports } from './reports.ts';
import { outcomeOf, revocationOf, snapshotTooOld } from './transitions.ts';

/** Interval for checking transaction timeouts. */
const CHECK_MS = 100;
/** The gate, with its engine instances and abort reasons, closes this long after the last step. */
const LINGER_MS = 60_000;
/** Minimum number of finished transactions that are remembered. */
const MAX_FINISHED = 1024;
/** Steps run synchronously for at most this long. Otherwise an in-process client would starve the event loop. */
const SLICE_MS = 5;
/**
 * A driver whose lock the previous leader had not recorded yet may have returned row ids to its application. A new leader
 * lets it commit first, by delaying the other drivers for this long after its own first commit.
 */
const SUCCESSION_MS = 300;
/** How often a driver's step checks whether the recorded locks are known. */
const RESTORE_POLL_MS = 10;
/** A driver's operation of this size is subject to backpressure, which it checks at this interval. */
const BULK = { bytes: 1024 * 1024, pollMs: 5 } as const;

/** What is remembered of a finished holder. */
interface End {
  readonly ticket: number;
  readonly why: QuorliteError | null;
  readonly reads: ReadCheck | undefined;
}

export interface GateHooks extends Pick<ExecutorHooks, 'local'> {
  /** Must close the gate. */
  unused(): void;
  /** See `Checkpointer.admitsBulkWrite`. */
  admitsBulkWrite?(bytes: number): boolean;
}

export class TransactionGate implements WriteGate {
  readonly #host: Host;
  readonly #unused: () => void;
  readonly #admitsBulkWrite: (bytes: number) => boolean;
  readonly #executor: Executor;
  readonly #reports: Reports;
  readonly #holders = new Map<string, Holder>();
  readonly #ends = new Map<string, End>();
  readonly #local: Local | undefined;
  readonly #commits: Commits;
  /** The databases that may have a long write before the next check. Every message to a follower asks for those. */
  readonly #suspects = new Set<ActiveDatabase>();
  #timer: TimerHandle;
  #usedAt: number;
  /** Arrival time of the first step in this event-loop tick, or null. */
  #sliceStart: number | null = null;
  /** Whether the records of earlier leaders may have a lock that is not restored yet. */
  #mayLackLocks: boolean;
  /** Until then, a driver may rely on an exclusive lock that a transaction took before its record was applied here. */
  #leasesEndAt = -Infinity;
  /** Set before a leadership transfer. `parked` are the steps of the transactions that wait for the next leader. */
  #pause: { readonly since: number; until: number; readonly parked: PendingWrite[] } | null = null;
  #isClosed = false;

  constructor(host: Host, { unused, local, admitsBulkWrite = () => true }: GateHooks) {
    this.#host = host;
    this.#unused = unused;
    this.#admitsBulkWrite = admitsBulkWrite;
    this.#local = local;
    this.#mayLackLocks = local === undefined;
    this.#executor = new Executor(host, {
      ended: (holder, why, reads) => {
        this.#forget(holder);
        this.#ended(holder.id, holder.ticket, why, reads);
      },
      propose: (request, commit) =>
        local ? local.borrower.forward(request, commit) : this.#commits.propose(request, commit),
      local,
    });
    this.#commits = new Commits(host, this.#executor, (database, write) => {
      this.#suspects.add(database);
      database.long.add(write);
    });
    this.#reports = new Reports(host, (holder, why) =>
      isExclusive(holder)
        ? this.#executor.send(holder, { type: 'check', why })
        : this.#executor.end(holder, why),
    );
    this.#usedAt = host.now();
    this.#timer = host.options.platform.timers.after(CHECK_MS, () => this.#check());
  }

  get #databases(): ActiveDatabase[] {
    return [...this.#executor.databases.values()];
  }

  get longWrite(): LongWrite | null {
    const all = this.#databases.flatMap((database) => this.#reports.longWrite(database) ?? []);
    return all.sort((a, b) => a.startedAt - b.startedAt)[0] ?? null;
  }

  get hasLongWrite(): boolean {
    for (const database of this.#suspects)
      if (
        database.long.isActive ||
        hasWorkingLoan(database) ||
        this.#reports.longStatement(database) !== null
      )
        return true;
    return false;
  }

  cancel(id: number, error: QuorliteError): boolean {
    return this.#databases.some((database) => this.#reports.cancel(database, id, error));
  }

  running(): Iterable<Running> {
    return this.#reports.running(
      this.#holders.values(),
      this.#databases,
      this.#local !== undefined,
    );
  }

  holds(code: number, database: DatabaseId): boolean {
    return runsSql(code) && this.#executor.databases.get(database)?.lock.blocksWrites === true;
  }

  has(database: DatabaseId): boolean {
    return this.#executor.databases.has(database);
  }

  stateOf(key: string): 'open' | 'ended' | undefined {
    return this.#holders.has(key) ? 'open' : this.#ends.has(key) ? 'ended' : undefined;
  }

  /** Whether it has ended with an error, and therefore without a commit. */
  wasAborted(key: string): boolean {
    return Boolean(this.#ends.get(key)?.why);
  }

  take(write: PendingWrite): void {
    const { options, replica } = this.#host;
    const command = decodeCommand(commandBytes(write));
    const database = this.#executor.databases.get(write.database);
    if (command.body[0] !== STEP_CODE && database?.long.join(write, command)) return;
    if (!isStep(command.body[0])) database!.lock.hold(write);
    else if (this.#isSliceUsedUp())
      options.platform.timers.soon(() => replica.proposals.route(write));
    else {
      try {
        const step = decodeStep(command.body);
        const request = { write, command, step: { ...step, id: keyOf(write.database, step.id) } };
        if (step.action === 'forward') this.#forwarded(request);
        else this.#step(request);
      } catch (error) {
        this.#executor.conclude(write, asQuorliteError(error, 'not-applied'));
      }
    }
  }

  #isSliceUsedUp(): boolean {
    this.#usedAt = this.#host.now();
    if (this.#sliceStart !== null) return this.#usedAt - this.#sliceStart > SLICE_MS;
    this.#sliceStart = this.#usedAt;
    this.#host.options.platform.timers.soon(() => {
      this.#sliceStart = null;
    });
    return false;
  }

  #step(request: Request): void {
    const { write, command, step } = request;
    const { id, ticket, action, flags, operation } = step;
    const { proposals, stateMachine } = this.#host.replica;
    const executor = this.#executor;
    const delayMs = this.#delayOf(step);
    if (delayMs > 0) {
      this.#host.options.platform.timers.after(delayMs, () => proposals.route(write));
      return;
    }
    if (this.#holders.get(id)?.machine.isDeleted)
      executor.end(this.#holders.get(id)!, stateMachine.databases.absence(write.database));
    const named = this.#holders.get(id);
    const { scope = '' } = command;
    // A client that sends a statement without the ticket checks the ticket in the response.
    const mayLackTicket = (flags & FLAG_PIPELINED) !== 0 && ticket === 0 && action !== 'commit';
    const isMeant = named?.ticket === ticket || (mayLackTicket && named?.steps.isPipelined);
    const revocation = revocationOf(named);
    const holder = isMeant && revocation === null && accepts(named!, request) ? named : undefined;
    // The node that accepted the step may not know of a revocation yet. A commit is checked when it is applied.
    if (scope && action !== 'commit' && action !== 'rollback')
      stateMachine.main.modules?.admitScope(scope, stateMachine.elapsed);
    if (holder) holder.steps.origin = write.origin;
    if (holder?.kind === 'transaction' && action === 'commit') this.#requireSession(command);
    if (flags & FLAG_KEEP_ALIVE) {
      if (holder) executor.send(holder, { type: flags & FLAG_WORKING ? 'working' : 'heard' });
      const isLoan = holder?.kind === 'lock' && holder.isLoan;
      if (isLoan) this.#suspects.add(holder.database);
      const results = isLoan ? encodeLoanState(this.#loanState(holder)) : [];
      if (holder && isExclusive(holder)) this.#renew(holder, write);
      else proposals.answer(write, outcomeOf(holder, results));
      return;
    }
    if (operation && (holder || !(flags & FLAG_EXCLUSIVE)))
      this.#commits.putOperation(request, operation);
    if (action === 'rollback') {
      // The begin may still be pending, or arrive later.
      if (named) executor.end(named, revocation);
      else if (!this.#ends.has(id)) this.#ended(id, 0, null);
      if (flags & FLAG_CONFIRM) this.#confirmReads(request);
      else proposals.answer(write, outcomeOf(undefined, []));
    } else if (holder) executor.send(holder, { type: 'step', request });
    else if (action === 'commit') this.#commitLost(request);
    else if (step.statement) {
      // The statement may have overtaken its begin. An empty result asks the client to resend it with the ticket.
      const isEarly = mayLackTicket && !this.#ends.has(id);
      proposals.answer(write, outcomeOf(undefined, isEarly ? [] : (this.#why(step) ?? gone())));
    } else if (named) executor.send(named, { type: 'step', request });
    else if (this.#pause && !isLockOnly(action, flags)) this.#pause.parked.push(write);
    else this.#begin(request);
  }

  /** Answers a rollback. Its transaction may have ended earlier, for example at its idle limit. */
  #confirmReads({ write, step }: Request): void {
    const { replica, options } = this.#host;
    const { timers } = options.platform;
    const answer = (error: QuorliteError | null): void =>
      replica.proposals.answer(write, outcomeOf(undefined, error ?? []));
    const end = this.#ends.get(step.id);
    if (end?.ticket !== step.ticket) answer(gone());
    else if (end.reads === undefined) answer(null);
    else {
      // A forwarded step has no deadline here.
      const timer = timers.after(options.limits.requestTimeoutMs, () =>
        answer(transactionEnded('an earlier commit is still pending')),
      );
      end.reads((error) => {
        timers.cancel(timer);
        answer(error);
      });
    }
  }

  /** The holder relies on the response to its keep-alive, so a leader that has been replaced must not send one. */
  #renew(lock: Holder, write: PendingWrite): void {
    const { replica } = this.#host;
    const { term } = replica.raft;
    const request = {
      consistency: 'linearizable',
      timeoutMs: lock.maxIdleMs,
      readsNothing: true,
    } as const;
    replica.reads.whenFresh(request, (error) => {
      const isLeader = error === null && replica.raft.term === term;
      if (isLeader) replica.proposals.answer(write, outcomeOf(lock, []));
      else this.#executor.conclude(write, error ?? transactionEnded('the leader changed'));
    });
  }

  /** The log would refuse the commit after its transaction has ended. While it is open, its sender can repeat the commit in a new session. */
  #requireSession({ body, session }: Command): void {
    const { stateMachine, raft } = this.#host.replica;
    // A new leader may not have applied the opening of the session.
    if (body[0] !== COMMIT_CODE || session === 0 || stateMachine.applied.term < raft.term) return;
    if (this.#local?.knowsSessions() === false) return;
    if (!stateMachine.hasSession(session) && !stateMachine.sessions.isEvicted(session))
      throw sessionExpired();
  }

  /** A loan is recalled for a transfer, and for a token's transaction, because users get the lock in rotation. */
  #loanState({ database: { lock, long }, user }: Holder): LoanState {
    const isRecalled = this.#pause !== null || lock.waiters.some((next) => next.user !== user);
    return { waiting: lock.waiting + long.waiting, isRecalled };
  }

  /** A step with what another node wants in the log. */
  #forwarded(request: Request): void {
    const { write, step } = request;
    const machine = this.#machineOf(write);
    if (machine === undefined) return;
    const holder = this.#holders.get(step.id);
    const isLent = holder?.kind === 'lock' && holder.isLoan && holder.ticket === step.ticket;
    if (isLent) this.#executor.send(holder, { type: 'heard' });
    this.#commits.forwarded(request, this.#executor.activate(machine), isLent ? holder : undefined);
  }

  /** Returns undefined if this node does not have the database of a step. The step then fails, or is routed again. */
  #machineOf(write: PendingWrite): StateMachine | undefined {
    const { replica } = this.#host;
    const machine = replica.stateMachine.databases.get(write.database);
    if (machine !== undefined) return machine;
    // The node that accepted the step may have applied the creation of its database before this one.
    this.#executor.whenConfirmed((error) => {
      const { databases } = replica.stateMachine;
      if (databases.get(write.database)) replica.proposals.route(write);
      else this.#executor.conclude(write, error ?? databases.absence(write.database));
    });
    return undefined;
  }

  /** A new leader delays the steps of drivers until it knows who holds the lock. Large ones also wait for checkpoints. */
  #delayOf({ ticket, action, flags, operation }: Step): number {
    const isOfDriver = operation !== undefined || isLockOnly(action, flags);
    if (!isOfDriver && !(flags & FLAG_KEEP_ALIVE)) return 0;
    if (this.#mayLackLocks) this.restoreLocks();
    const leftMs = this.#host.replica.succeededAt + SUCCESSION_MS - this.#usedAt;
    if (isOfDriver && ticket === 0 && leftMs > 0) return Math.min(leftMs, SUCCESSION_MS);
    if (this.#mayLackLocks) return RESTORE_POLL_MS;
    const beginsExclusive = isLockOnly(action, flags) && (flags & FLAG_EXCLUSIVE) !== 0;
    if (beginsExclusive && this.#usedAt < this.#leasesEndAt) return SUCCESSION_MS;
    const bytes = operation?.length ?? 0;
    return bytes < BULK.bytes || this.#admitsBulkWrite(bytes) ? 0 : BULK.pollMs;
  }

  restoreLocks(): void {
    if (!this.#mayLackLocks) return;
    const { stateMachine, raft } = this.#host.replica;
    const records = lockRecords(stateMachine.main);
    this.#mayLackLocks = stateMachine.applied.term < raft.term;
    for (const holder of [...this.#holders.values()]) {
      const isRecorded = records.get(holder.machine.database.id)?.id === holder.id;
      if (holder.kind === 'lock' && holder.isRestored && !isRecorded)
        this.#executor.end(holder, null);
    }
    for (const [id, record] of records) {
      if (this.#holders.has(record.id)) continue;
      const machine = stateMachine.databases.get(id);
      const database = machine && this.#executor.activate(machine);
      if (machine && database && !database.lock.isHeld && !this.#ends.has(record.id)) {
        const claim = new Claim({ owner: ownerOf(record.id), database: id });
        const lock = restoredLock(record, { machine, database, claim, arrivedAt: this.#usedAt });
        database.lock.replaceHolder(lock);
        this.#add(lock, 'restored');
      } else if (!this.#mayLackLocks) {
        const isOvertaken = record.isExclusive && !this.#ends.has(record.id);
        if (isOvertaken) this.#leasesEndAt = this.#host.now() + LOCK_LEASE_MS;
        forgetLock(this.#host, id, record.id);
      }
    }
  }

  recordLocks(): boolean {
    const holders = [...this.#holders.values()];
    for (const holder of holders) this.#executor.send(holder, { type: 'record' });
    return holders.every((holder) => holder.kind !== 'lock' || holder.record !== 'pending');
  }

  /** The records of a closed gate are for the next leader. */
  #forget(holder: Holder): void {
    if (holder.kind !== 'lock' || this.#isClosed) return;
    if (holder.record === 'pending' || holder.record === 'stored')
      forgetLock(this.#host, holder.machine.database.id, holder.id);
  }

  #add(holder: Holder, type: 'begin' | 'restored'): void {
    this.#holders.set(holder.id, holder);
    holder.database.holders++;
    this.#executor.send(holder, { type });
  }

  #begin(request: Request): void {
    const { write, step } = request;
    const { limits, platform } = this.#host.options;
    if (this.#ends.has(step.id)) throw this.#ends.get(step.id)!.why ?? gone();
    const machine = this.#machineOf(write);
    if (machine === undefined) return;
    if (step.lock && machine.level < Since.fencedWrites) throw lockUnsupported();
    const claim = new Claim({ owner: ownerOf(step.id), database: write.database });
    const open = this.#holders.size;
    // Read-only transactions may use only half of the slots, and tokens leave a reserve.
    const part = (step.action === 'readonly' ? 1 / 2 : 1) * (claim.owner === ADMIN ? 1 : 7 / 8);
    const database = this.#executor.activate(machine);
    if (!fitsShare(database.holders, open, 1, Math.ceil(limits.maxTransactions * part)))
      throw overloaded(`${open} transactions are open`, 'maxTransactions');
    const random = new Uint8Array(RANDOM_BYTES);
    platform.entropy.fill(random);
    const times = { arrivedAt: this.#usedAt, maxIdleMs: limits.transactionIdleMs };
    const admission = { machine, database, claim, ...times, slow: isLoneObject(this.#host) };
    this.#add(newHolder(request, admission, random), 'begin');
  }

  /** Unless the transaction is known to have failed here, only the log can show whether an earlier attempt committed. */
  #commitLost(request: Request): void {
    const { write, command, step } = request;
    const why = this.#why(step);
    // A driver's operation checks its own base, so it needs no lock.
    if (step.operation && !(step.flags & FLAG_EXCLUSIVE)) this.#host.replica.proposals.route(write);
    else if (why !== null || command.body[0] !== COMMIT_CODE) throw why ?? gone();
    else this.#commits.propose(request, null);
  }

  defer(write: PendingWrite, isLong: boolean): void {
    this.#usedAt = this.#host.now();
    // A deleted database defers nothing.
    const machine = machineOf(this.#host.replica.stateMachine, write.database);
    const database = this.#executor.activate(machine);
    this.#commits.deferred(write, database, isLong);
    this.#suspects.add(database);
    if (isLong) database.long.add(write);
    else database.long.postpone(write);
  }

  pause(): boolean {
    const now = this.#host.now();
    this.#pause ??= { since: now, until: now, parked: this.#takeBeginning() };
    this.#pause.until = now + Math.max(GRACE_MS, this.#host.timeouts.requestMs);
    const isIdle = ![...this.#holders.values()].some(isMovable) && !this.#commits.needThisLeader;
    return isIdle || now - this.#pause.since >= GRACE_MS;
  }

  resume(): void {
    const parked = this.#pause?.parked ?? [];
    this.#pause = null;
    for (const write of parked) this.#host.replica.proposals.route(write);
  }

  /** Forgets the transactions and loans that have not begun. Returns their steps, which another gate can take. */
  #takeBeginning(): PendingWrite[] {
    const holders = [...this.#holders.values()].filter(hasNotBegun);
    const writes = holders.flatMap(({ steps }) => [
      ...steps.waiting.splice(0),
      ...steps.takeQueued(),
    ]);
    // The newest first, so that none of them gets the lock.
    for (const holder of holders.reverse()) {
      this.#executor.end(holder, null);
      this.#ends.delete(holder.id);
    }
    return writes;
  }

  #ended(id: string, ticket: number, why: QuorliteError | null, reads?: ReadCheck): void {
    this.#holders.delete(id);
    this.#ends.set(id, { ticket, why, reads });
    if (this.#ends.size < 2 * MAX_FINISHED) return;
    for (const old of [...this.#ends.keys()].slice(0, MAX_FINISHED)) this.#ends.delete(old);
  }

  /** The error that aborted the step's transaction, if known. */
  #why({ id, ticket }: Step): QuorliteError | null {
    const holder = this.#holders.get(id);
    const end =
      this.#ends.get(id) ?? (holder && { ticket: holder.ticket, why: revocationOf(holder) });
    if (!end?.why || (end.ticket !== ticket && ticket !== 0)) return null;
    return end.why.code === 'TRANSACTION_ENDED' ? end.why : transactionEnded(end.why.message);
  }

  #check(): void {
    const now = this.#host.now();
    for (const holder of [...this.#holders.values()]) this.#checkHolder(holder);
    this.#executor.turns.check(this.#databases);
    this.#limitSnapshots();
    this.#executor.dropIdle(now - LINGER_MS);
    this.#suspects.clear();
    for (const database of this.#databases) this.#checkWrites(database, now);
    this.#commits.check(now);
    if (this.#local) this.#checkLoans(this.#local);
    if (this.#pause && now > this.#pause.until) this.resume();
    this.#timer = this.#host.options.platform.timers.after(CHECK_MS, () => this.#check());
    if (this.#holders.size === 0 && now - this.#usedAt > LINGER_MS) this.#unused();
  }

  #checkLoans({ borrower, isBehind }: Local): void {
    for (const [id, database] of this.#executor.databases)
      borrower.check(id, this.#reports.longStatement(database) !== null);
    if (![...this.#holders.values()].some(hasNotBegun) || !isBehind()) return;
    for (const write of this.#takeBeginning()) this.#host.replica.proposals.route(write);
  }

  #checkHolder(holder: Holder): void {
    const { timeouts, shuttingDown } = this.#host;
    const { isDeleted, databases, database } = holder.machine;
    if (isDeleted) this.#executor.end(holder, databases.absence(database.id));
    // Its statement or result may be crossing a slow link between nodes.
    if (timeouts.movingLink(holder.steps.origin)?.bytesPerSecond)
      this.#executor.send(holder, { type: 'heard' });
    const outlivesNode = holder.kind === 'lock';
    const why =
      shuttingDown && holder.state.name !== 'beginning' && !outlivesNode
        ? transactionEnded('the node that runs it is shutting down')
        : this.#executor.tokenError(holder.scope);
    this.#executor.send(holder, { type: 'check', why });
  }

  /** Ends the oldest transactions until the page versions that the others retain are within their database's share of `maxPinBytes`. */
  #limitSnapshots(): void {
    const { maxPinBytes } = this.#host.options.limits;
    const excess = `old pages exceeded ${maxPinBytes} bytes (limit maxPinBytes)`;
    const oldestFirst = [...this.#holders.values()]
      .filter(({ snapshot, holdsLock }) => snapshot !== null && !holdsLock)
      .sort((a, b) => a.snapshot!.index - b.snapshot!.index);
    // A snapshot retains nothing until its own database changes, so the order holds only within each.
    const within = new Set<Holder['machine']>();
    for (const transaction of oldestFirst) {
      const { snapshot, machine } = transaction;
      if (snapshot === null) continue;
      if (snapshot.pages.isExpired) this.#executor.end(transaction, snapshotTooOld());
      else if (within.has(machine) || !snapshot.pages.exceeds(maxPinBytes)) within.add(machine);
      else this.#executor.end(transaction, snapshotTooOld(excess));
    }
  }

  #checkWrites(database: ActiveDatabase, now: number): void {
    const { lock, long } = database;
    lock.checkWrites();
    const revoked = this.#executor.tokenError(long.running?.scope);
    if (revoked !== null) long.cancel(long.current!.id, revoked);
    long.check(now);
    if (long.isActive || long.waiting > 0) this.#usedAt = now;
    if (long.isActive || lock.holder?.work || hasWorkingLoan(database))
      this.#suspects.add(database);
    this.#reports.log(database, now);
  }

  close(why?: QuorliteError): PendingWrite[] {
    this.#isClosed = true;
    this.#commits.close();
    this.#host.options.platform.timers.cancel(this.#timer);
    const writes = this.#databases.flatMap(({ long, lock }) => [...long.close(), ...lock.close()]);
    writes.push(...(this.#pause?.parked ?? []));
    for (const holder of [...this.#holders.values()]) {
      const { state, steps } = holder;
      // A transaction that has not begun is resent to the next leader.
      if (state.name === 'beginning' && this.#local === undefined)
        writes.push(...steps.waiting.splice(0), ...steps.takeQueued());
      this.#executor.end(holder, why ?? transactionEnded('the leader changed'));
    }
    this.#executor.dropIdle(Infinity);
    return writes;
  }
}

/** Whether a step with the holder's id and ticket may reach it. A restored lock has no scope, and runs no statement. */
function accepts(holder: Holder, { command, step }: Request): boolean {
  if (holder.kind !== 'lock' || !holder.isRestored) return holder.scope === (command.scope ?? '');
  return step.statement === undefined || (step.flags & FLAG_KEEP_ALIVE) !== 0;
}

/** A driver's lock outlives its leader instead. */
function isMovable(holder: Holder): boolean {
  return holder.kind === 'transaction' || holder.isLoan;
}

function hasNotBegun(holder: Holder): boolean {
  return holder.state.name === 'beginning' && isMovable(holder);
}

/** Whether the node that has borrowed the lock runs a long statement. */
function hasWorkingLoan({ lock: { holder } }: ActiveDatabase): boolean {
  return holder?.kind === 'lock' && holder.isLoan && holder.isWorking;
}

function gone(): QuorliteError {
  return transactionEnded('the leader has changed, or the node that ran it no longer has it');
}

function isExclusive(holder: Holder): boolean {
  return holder.kind === 'lock' && holder.isExclusive;
}
