/**
 * Every state transition of interactive transactions and bare locks. It has no clock, timer or I/O: `apply` takes an
 * input and the time, and returns effects. `executor.ts` carries them out in order, and feeds their results back.
 *
 *     beginning -> idle -> committing -> ended       Every state may end. A bare lock has only these four.
 *
 * A statement leads from `idle` back to `idle`, and skips the states in brackets that it does not need:
 *
 *     idle -> [confirmingToken] -> [awaitingSnapshot] -> running -> idle
 *     idle or running -> awaitingLock -> running           when it needs the write lock, or takes a turn
 *     awaitingLock -> awaitingSnapshot                     when that turn is ended
 *
 * A bare lock is recorded in the log once it has lasted a while, and an exclusive one before its begin is answered. The
 * next leader restores it as `idle`. A commit that keeps the lock leaves it `idle` too. A loan stays `idle` until its
 * node returns it.
 */

import type { NodeLimits } from '../../config/limits.ts';
import { checkedCall } from '../../state-machine/interactive/calls.ts';
import {
  type Answer,
  FLAG_SCRIPT,
  NOTE_BYTES,
} from '../../state-machine/interactive/transcript.ts';
import type { ViewResult } from '../../state-machine/interactive/view-contract.ts';
import { idBytes } from '../../state-machine/sequences/id-ranges.ts';
import { rowBytes } from '../../state-machine/sessions/result-sizes.ts';
import type { ClusterSettings } from '../../state-machine/settings/settings.ts';
import { endOfEncoded } from '../../state-machine/validation/well-formed.ts';
import { assert, must } from '../../util/assert.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../../util/error.ts';
import { ByteReader, malformed } from '../../wire/bytes.ts';
import {
  encodeLoanGrant,
  encodeLockGrant,
  encodePipelining,
  type LoanGrant,
} from '../../wire/control-results.ts';
import { COMMIT_CODE, FLAG_DISTINCT, Op } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { OUTSIDE_UTC } from '../../wire/time-zone-mark.ts';
import {
  FLAG_KEEP_LOCK,
  FLAG_PIPELINED,
  FLAG_UNREAD_IDS,
  State,
  stepOutcome,
  transactionEnded,
} from '../../wire/transaction-steps.ts';
import { SharedPool } from '../pools.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import { failedOutcome } from '../writes/write-errors.ts';
import type { Commit } from './commit.ts';
import type { Turn } from './contention.ts';
import {
  type BareLock,
  emptyDraft,
  type Holder,
  type Request,
  type Transaction,
  type Work,
} from './holder.ts';
import type { Snapshot } from './write-lock.ts';

/** Bytes of an entry that are reserved for the headers around a transcript. */
const HEADER_BYTES = 8192;
/** A transaction that has written more might be deferred for its memory. */
const LONG_PAGE_BYTES = 8 * 1024 * 1024;
/** A concurrent transaction takes the lock when it has changed more bytes of pages, or rerun more statements. */
const DRAFT_MAX = { bytes: 1024 * 1024, reruns: 1024 } as const;
/** 256 kbit/s. */
const SLOW_BYTES_PER_MS = 32;
/** The age at which a bare lock is recorded. Most are released earlier, and need no further log entry. */
const RECORD_MS = 100;
/** Timeout and polling interval for other nodes to resend their waiting steps (`#revoke`). */
const RECALL = { ms: 1000, lookMs: 10 } as const;

export type Input =
  /** `heard`: its client is alive, and with `working` also busy. `woke` follows the effect `sleep`, and `tokenConfirmed` follows `confirmToken`. */
  | { type: 'begin' | 'heard' | 'working' | 'woke' | 'tokenConfirmed' }
  /** For a bare lock. `record` asks for its record now, and `recorded` follows the effect `record`. */
  | { type: 'record' | 'recorded' | 'restored' }
  /** A statement, a commit, or a duplicate of the begin. */
  | { type: 'step'; request: Request }
  | { type: 'snapshotTaken'; snapshot: Snapshot }
  /** It has the lock. With `mustYield`, it continues in a new event-loop tick. */
  | { type: 'granted'; snapshot: Snapshot; mustYield: boolean }
  /** It continues without the lock that it holds or awaits as a turn. */
  | { type: 'endTurn' }
  | { type: 'ran'; result: ViewResult }
  | { type: 'leftView'; isKept: boolean; isSlow: boolean }
  /** The periodic check of its time limits. `why` is another reason to revoke it. */
  | { type: 'check'; why: QuorliteError | null }
  /** `why` is null if the client finished it. `isCurrent` is false if its snapshot lacks writes that it committed. */
  | { type: 'end'; why: QuorliteError | null; isCurrent?: boolean };

export type Effect =
  | { type: 'respond'; writes: readonly PendingWrite[]; outcome: CommandOutcome }
  /** Returns queued steps to the gate, in a new event-loop tick. */
  | { type: 'dispatch'; writes: readonly PendingWrite[] }
  | { type: 'confirmToken' | 'takeSnapshot' }
  | { type: 'restamp' | 'run' | 'leaveView'; transaction: Transaction }
  | { type: 'acquireLock'; discarded: Snapshot | null }
  /** Leaves the lock or its queue, and the lock holder's view. It keeps its snapshot. */
  | { type: 'leaveLock'; transaction: Transaction }
  /** With 0, until the next event-loop tick. */
  | { type: 'sleep'; ms: number }
  /** Proposes the transcript, and is followed by `end`. */
  | { type: 'propose'; request: Request; commit: Commit; isKept: boolean }
  /** Proposes a driver's operation ahead of the lock's queue, or as an ordinary write. `end` follows `proposeLocked`. */
  | { type: 'proposeLocked' | 'proposeUnlocked'; write: PendingWrite }
  | { type: 'proposeKeepingLock'; write: PendingWrite; discarded: Snapshot | null }
  | { type: 'record'; lock: BareLock }
  /** Completes a commit without a log entry: immediately, or once a quorum has confirmed the leader. */
  | { type: 'conclude' | 'confirm'; write: PendingWrite; index: number; error?: QuorliteError }
  | { type: 'logRevocation'; why: QuorliteError }
  /** Frees its view, snapshot and lock, and forgets it. */
  | {
      type: 'release';
      why: QuorliteError | null;
      snapshot: Snapshot | null;
      isCurrent: boolean;
      isProposed: boolean;
    };

export interface Facts {
  readonly limits: Pick<NodeLimits, 'maxPendingBytes' | 'transactionIdleMs' | 'transactionMs'>;
  /** Whether the gate is for `LocalTransactions`. Its node may lack a revocation or a write, because it need not lead. */
  readonly isLocal: boolean;
  /** The terms of a loan that has got the lock. */
  lend(loan: BareLock): LoanGrant;
  /** Whether writes may run long. A step budget then stops an endless statement, and `transactionMs` does not. */
  hasLongWrites(): boolean;
  isShuttingDown(): boolean;
  /** The turn of a concurrent transaction that begins with `statement`, if it must take one. */
  turnOf(transaction: Transaction, statement: Uint8Array): Turn | null;
}

export class Transitions {
  readonly #facts: Facts;
  readonly #transcripts: SharedPool;
  /** Responses that are retained for duplicate steps. */
  readonly #answers: SharedPool;
  /** The number of open transactions that began concurrently, without the lock. */
  #concurrent = 0;
  #recallEndsAt = -Infinity;
  /** The time of the current input. */
  #now = 0;

  constructor(facts: Facts) {
    this.#facts = facts;
    const sizes = { size: facts.limits.maxPendingBytes, limit: 'maxPendingBytes' } as const;
    this.#transcripts = new SharedPool({ what: 'bytes of open transactions', ...sizes });
    this.#answers = new SharedPool({ what: 'bytes of transaction results', ...sizes });
  }

  /** Throws `BAD_REQUEST` for an invalid step, which then changes nothing. */
  apply(holder: Holder, input: Input, now: number): Effect[] {
    const { state } = holder;
    if (state.name === 'ended') return [];
    this.#now = now;
    switch (input.type) {
      case 'begin':
        return this.#begin(holder);
      case 'heard':
      case 'working':
        return this.#heard(holder, input.type === 'working');
      case 'step':
        return this.#step(holder, input.request);
      case 'granted':
        holder.snapshot = input.snapshot;
        holder.startedAt = now;
        return input.mustYield ? [{ type: 'sleep', ms: 0 }] : this.#useLock(holder);
      case 'woke':
        return this.#useLock(holder);
      case 'check':
        return this.#check(holder, input.why);
      case 'record':
        return state.name === 'idle' ? record(holder) : [];
      case 'recorded':
        assert(holder.kind === 'lock', 'only a bare lock has a record');
        holder.record = 'stored';
        return state.name === 'beginning' ? this.#useLock(holder) : [];
      case 'restored':
        return this.#begun(holder);
      case 'end':
        return this.#end(holder, input.why, input.isCurrent);
    }
    assert(holder.kind === 'transaction', 'a bare lock runs no statements');
    switch (input.type) {
      case 'tokenConfirmed':
        return this.#run(holder);
      case 'snapshotTaken':
        holder.snapshot = input.snapshot;
        return this.#run(holder);
      case 'endTurn':
        return this.#endTurn(holder);
      case 'ran':
        return this.#ran(holder, input.result);
      case 'leftView':
        return this.#propose(holder, input.isKept, input.isSlow);
    }
  }

  #begin(holder: Holder): Effect[] {
    if (holder.mode === 'immediate') return [{ type: 'acquireLock', discarded: null }];
    if (holder.mode === 'concurrent') this.#concurrent++;
    return this.#begun(holder);
  }

  #begun(holder: Holder): Effect[] {
    holder.begunAt = this.#now;
    if (holder.kind === 'transaction')
      return this.#idle(holder, encodePipelining(holder.steps.isPipelined));
    if (holder.isLoan) return this.#idle(holder, encodeLoanGrant(this.#facts.lend(holder)));
    return this.#idle(holder, encodeLockGrant(holder));
  }

  /** Restarts the idle time. The time for which a driver works does not count towards `transactionMs`. */
  #heard(holder: Holder, isWorking: boolean): Effect[] {
    const { state } = holder;
    if (state.name !== 'idle' || revocationOf(holder) !== null) return [];
    if (holder.kind === 'lock') holder.isWorking = isWorking;
    const idleMs = this.#now - state.since;
    // The idle time starts in the future while a result is in transit.
    if (idleMs <= 0) return [];
    if (isWorking && holder.kind === 'lock') holder.workedMs += idleMs;
    holder.state = { name: 'idle', since: this.#now };
    return [];
  }

  /** A step is early and waits, is the next one and starts, or is a duplicate and gets the first one's response. */
  #step(holder: Holder, request: Request): Effect[] {
    const { write, step } = request;
    const { steps, state } = holder;
    if (step.operation) return this.#commitOperation(holder, request);
    const isBegin = step.action !== 'commit' && step.statement === undefined;
    const isOrdered = !isBegin && steps.isPipelined && (step.flags & FLAG_PIPELINED) !== 0;
    const isQueued = isOrdered && steps.queues(write, step.number);
    if (isQueued) return [];
    if (step.action === 'commit') return this.#commit(holder, request);
    const isNewStatement = !isBegin && !steps.numbers.has(step.number);
    if (isNewStatement && state.name === 'idle') {
      if (holder.kind === 'transaction')
        return step.action === 'call'
          ? this.#call(holder, request)
          : this.#statement(holder, request);
      const refusal = badRequest('a begin that takes only the write lock cannot run statements');
      return [{ type: 'respond', writes: [write], outcome: outcomeOf(holder, refusal) }];
    }
    const known = steps.repeat(write, step.number);
    if (known === 'waits') return [];
    const outcome = known === 'outOfOrder' ? outcomeOf(holder, outOfOrder()) : known;
    return [{ type: 'respond', writes: [write], outcome }];
  }

  /** Accepts a statement. It may need the lock, a turn or the confirmation of its token before it runs. */
  #statement(holder: Transaction, { write, command, step }: Request): Effect[] {
    const { mode, steps } = holder;
    // Copy the bytes, because a view would retain the whole frame.
    const bytes = new Uint8Array(step.statement!);
    if (endOfEncoded(bytes, 0, bytes.length) !== bytes.length) throw malformed('statement');
    steps.start(step.number, [write]);
    const position = mode === 'readonly' ? steps.numbers.size : holder.transcript.length;
    const given = step.flags & (FLAG_DISTINCT | OUTSIDE_UTC.statement);
    const flags = given | (step.action === 'script' ? FLAG_SCRIPT : 0);
    const statement = { bytes, position, flags, wall: 0, digest: 0 };
    const work = { command, statement, arrivedAt: this.#now, since: this.#now, runMs: 0 };
    const needsLock = mode === 'deferred' && !holder.holdsLock && writes(bytes);
    if (needsLock) return awaitLock(holder, work);
    const startsConcurrently = holder.draft !== null && holder.snapshot === null;
    if (startsConcurrently) {
      holder.startedAt = this.#now;
      holder.turn = this.#facts.turnOf(holder, bytes);
      if (holder.turn !== null) return awaitLock(holder, work);
    }
    const mustConfirmToken = holder.scope !== '' && this.#facts.isLocal;
    if (!mustConfirmToken) return this.#run(holder, work);
    holder.state = { name: 'confirmingToken', work };
    return [{ type: 'confirmToken' }];
  }

  /** Adds a module operation to the commit. That needs neither a snapshot nor the lock. */
  #call(transaction: Transaction, { write, step }: Request): Effect[] {
    const { steps, machine, transcript } = transaction;
    steps.start(step.number, [write]);
    if (transaction.mode === 'readonly') return this.#idle(transaction, cannotWrite());
    const settings = machine.settings() as ClusterSettings;
    try {
      const call = checkedCall(step.statement!, settings, machine.level);
      transaction.calls.push({ ...call, after: transcript.length });
    } catch (error) {
      return this.#idle(transaction, asQuorliteError(error, 'not-applied'));
    }
    transaction.needsLog = true;
    const refusal = this.#grow(transaction, step.statement!.length, settings);
    return refusal ? this.#end(transaction, refusal) : this.#idle(transaction, []);
  }

  #run(transaction: Transaction, work = must(transaction.work)): Effect[] {
    const { snapshot, draft } = transaction;
    if (snapshot === null) {
      transaction.state = { name: 'awaitingSnapshot', work };
      return [{ type: 'takeSnapshot' }];
    }
    if (snapshot.pages.isExpired) return this.#end(transaction, snapshotTooOld());
    if (draft !== null) {
      const share = this.#facts.limits.maxPendingBytes / this.#concurrent;
      draft.maxBytes = Math.min(DRAFT_MAX.bytes, share);
      const hasRerunTooMuch = transaction.needsLog && draft.reruns > DRAFT_MAX.reruns;
      if (hasRerunTooMuch) return awaitLock(transaction, work);
    }
    transaction.state = { name: 'running', work };
    this.#discountWork(transaction);
    return [{ type: 'run', transaction }];
  }

  /** If it is idle, its next statement reruns the earlier ones, as after a switch of the view. */
  #endTurn(transaction: Transaction): Effect[] {
    transaction.turn = null;
    transaction.hasOverrun = transaction.state.name === 'idle';
    transaction.draft = emptyDraft();
    const leave: Effect = { type: 'leaveLock', transaction };
    if (transaction.hasOverrun) return [leave];
    return [leave, ...this.#run(transaction)];
  }

  #ran(transaction: Transaction, result: ViewResult): Effect[] {
    const work = must(transaction.work);
    const snapshot = must(transaction.snapshot);
    if (snapshot.pages.isExpired) return this.#end(transaction, snapshotTooOld());
    if (result.type === 'ended') return this.#end(transaction, result.answer);
    if (result.type !== 'answered') {
      if (transaction.mode === 'readonly') return this.#idle(transaction, cannotWrite());
      return awaitLock(transaction, work);
    }
    work.statement.digest = result.digest;
    work.statement.anyIdDigest = result.anyIdDigest;
    const { rolledBackTo = Infinity } = result;
    if (rolledBackTo !== Infinity)
      transaction.calls = transaction.calls.filter(({ after }) => after <= rolledBackTo);
    // Reads of uncommitted transactions are valid only if the log confirms them.
    transaction.needsLog ||= result.hasWritten || snapshot.ahead > 0;
    const refusal = this.#record(transaction, work, result.isSetting);
    if (refusal) return this.#end(transaction, refusal);
    return this.#idle(transaction, result.answer);
  }

  /** Adds a statement to the transcript. Returns an error if that becomes too large. */
  #record(transaction: Transaction, { statement }: Work, isSetting: boolean): QuorliteError | null {
    if (isSetting) transaction.settings.push(statement);
    else if (transaction.mode === 'readonly') return null;
    transaction.transcript.push(statement);
    const bytes = statement.bytes.length + NOTE_BYTES + idBytes(statement.ids);
    return this.#grow(transaction, bytes, must(transaction.snapshot).settings);
  }

  /** Counts `bytes` towards its commit. Returns an error if that becomes too large. */
  #grow(
    transaction: Transaction,
    bytes: number,
    { entryBytes }: ClusterSettings,
  ): QuorliteError | null {
    transaction.bytes += bytes;
    transaction.claim.force(this.#transcripts, transaction.bytes);
    const textLength = transaction.scope.length + (transaction.fence?.key.length ?? 0);
    const commitBytes = transaction.bytes + HEADER_BYTES + 3 * textLength;
    if (commitBytes > entryBytes) return tooLong(entryBytes);
    return transaction.holdsLock ? null : this.#transcripts.refusal(transaction.claim, 0);
  }

  /** Continues the begin or the statement that waited for the lock, if a client still wants it. */
  #useLock(holder: Holder): Effect[] {
    const { state, steps } = holder;
    assert(state.name === 'beginning' || state.name === 'awaitingLock', 'no step awaits the lock');
    if (!steps.isAwaited) {
      if (this.#now < this.#recallEndsAt) return [{ type: 'sleep', ms: RECALL.lookMs }];
      const why = transactionEnded('the client disconnected while waiting for the write lock');
      return this.#end(holder, why);
    }
    if (holder.kind === 'lock') {
      const mustOutliveLeader = holder.isExclusive || this.#facts.isShuttingDown();
      if (mustOutliveLeader && holder.record === 'none' && !holder.isLoan) return record(holder);
      return this.#begun(holder);
    }
    if (state.name !== 'awaitingLock') return this.#begun(holder);
    if (!hasOutdatedTimes(holder, state.readAt)) return this.#run(holder);
    return [{ type: 'restamp', transaction: holder }, ...this.#run(holder)];
  }

  #commit(holder: Holder, request: Request): Effect[] {
    const { write, command } = request;
    const needsLog = holder.kind === 'transaction' && holder.needsLog;
    const isUnawareOfWrite = needsLog && command.body[0] !== COMMIT_CODE;
    if (holder.state.name !== 'idle' || isUnawareOfWrite) {
      const error = transactionEnded('the commit arrived before its last statement had finished');
      return [...this.#end(holder, error), { type: 'conclude', write, index: 0, error }];
    }
    // Only the leader knows whether a loan was still valid.
    const hasReadUnderLoan =
      holder.kind === 'transaction' && holder.snapshot?.loan && holder.transcript.length > 0;
    if (needsLog || hasReadUnderLoan) {
      holder.state = { name: 'committing', request };
      return [{ type: 'leaveView', transaction: holder }];
    }
    // A quorum has confirmed the snapshots of read-only and local transactions, and no others.
    const index = holder.snapshot?.index;
    const isUnconfirmed = index !== undefined && holder.mode !== 'readonly' && !this.#facts.isLocal;
    const type = isUnconfirmed ? 'confirm' : 'conclude';
    return [...this.#end(holder, null), { type, write, index: index ?? 0 }];
  }

  /** The transaction ends after this effect, so that its commit precedes the writes that wait for the lock. */
  #propose(transaction: Transaction, isKept: boolean, isSlow: boolean): Effect[] {
    const { state, snapshot, holdsLock, admitsWrites } = transaction;
    assert(state.name === 'committing', 'only a commit leaves its view');
    const { request } = state;
    // Without a snapshot, it has only module operations.
    if (snapshot && transaction.needsLog) snapshot.ahead++;
    const isLong =
      snapshot !== null && this.#facts.hasLongWrites() && (isSlow || isLarge(snapshot));
    const isOvertaken = snapshot !== null && hasBeenOvertaken(transaction, snapshot, isLong);
    const hasCompetitors = !holdsLock || admitsWrites || this.#facts.isLocal;
    const hasUnreadIds = (request.step.flags & FLAG_UNREAD_IDS) !== 0;
    const takesAnyIds = hasCompetitors && hasUnreadIds;
    const commit = { transaction, isSlow, isLong, isOvertaken, takesAnyIds };
    return [{ type: 'propose', request, commit, isKept }];
  }

  /** A driver's operation checks its own base, so without the lock it is an ordinary write. */
  #commitOperation(holder: Holder, request: Request): Effect[] {
    if (holder.kind !== 'lock' || holder.state.name !== 'idle')
      return [{ type: 'proposeUnlocked', write: request.write }];
    const isOfPages = request.step.operation![0] === Op.pages;
    const mayKeepLock = holder.isExclusive || isOfPages;
    const wantsLock = (request.step.flags & FLAG_KEEP_LOCK) !== 0;
    if (mayKeepLock && wantsLock) return this.#commitKeepingLock(holder, request.write, isOfPages);
    holder.state = { name: 'committing', request };
    // A late duplicate of the begin now waits for the end.
    holder.steps.start(holder.steps.newest, []);
    return [{ type: 'proposeLocked', write: request.write }];
  }

  #commitKeepingLock(lock: BareLock, write: PendingWrite, isOfPages: boolean): Effect[] {
    // Its snapshot would retain the old version of every page that it writes.
    const discarded = lock.snapshot;
    lock.snapshot = null;
    // Pages never become a long write. The time that their parts take does not count towards `transactionMs`.
    if (!isOfPages) {
      lock.isKept = true;
    } else if (!lock.isExclusive) {
      lock.begunAt = this.#now;
      lock.workedMs = 0;
    }
    return [{ type: 'proposeKeepingLock', write, discarded }];
  }

  /** Revokes a holder that has exceeded a time limit, and records a bare lock that has lasted a while. */
  #check(holder: Holder, otherReason: QuorliteError | null): Effect[] {
    const silence = this.#idleTooLong(holder);
    const why = otherReason ?? silence ?? this.#openTooLong(holder);
    const isExclusive = holder.kind === 'lock' && holder.isExclusive;
    const mayBeTrusted = isExclusive && holder.state.name === 'idle' && silence === null;
    if (why !== null && mayBeTrusted) {
      if (holder.revocation !== null) return [];
      holder.revocation = why;
      return [{ type: 'logRevocation', why }];
    }
    if (why !== null) return this.#revoke(holder, why);
    if (holder.state.name !== 'idle') return [];
    const hasLasted = this.#now - holder.begunAt >= RECORD_MS;
    return hasLasted ? record(holder) : [];
  }

  #idleTooLong(holder: Holder): QuorliteError | null {
    const { state, maxIdleMs } = holder;
    const isOverdue = state.name === 'idle' && this.#now - state.since > maxIdleMs;
    if (!isOverdue) return null;
    if (holder.kind === 'lock') {
      const sender = holder.isLoan ? 'the node that borrowed the lock' : 'its driver';
      return transactionEnded(`${sender} sent no keep-alive for ${maxIdleMs} ms`);
    }
    const isDoubled = maxIdleMs > this.#facts.limits.transactionIdleMs;
    const note = isDoubled ? ', doubled for a distant client' : '';
    return transactionEnded(
      `it was idle for ${maxIdleMs} ms (limit transactionIdleMs${note})`,
      'do not await other work while a transaction is open; a write outside it blocks until the transaction finishes',
    );
  }

  /** The database and the node each have a limit. The error names the lower one. */
  #openTooLong(holder: Holder): QuorliteError | null {
    const { state, steps, begunAt, machine } = holder;
    if (state.name === 'beginning' || (holder.kind === 'lock' && holder.isLoan)) return null;
    const { transactionMs } = this.#facts.limits;
    const allowedMs = transactionMs + exemptMs(holder);
    const discountsWork = steps.isAwaited && this.#facts.hasLongWrites();
    const work = discountsWork ? holder.work : null;
    const ageMs = (work?.since ?? this.#now) - begunAt;
    const { transactionMs: ownMs = Infinity } = machine.database.limits;
    if (ageMs > ownMs && ownMs <= allowedMs) {
      return transactionEnded(
        `it was open for ${ownMs} ms (limit transactionMs of this database)`,
        'use shorter transactions, or raise that limit with databases.setLimits',
      );
    }
    if (ageMs <= allowedMs) return null;
    return transactionEnded(
      `it was open for ${transactionMs} ms (limit transactionMs)`,
      'use shorter transactions, or raise that limit on all nodes',
    );
  }

  /**
   * The leader is not notified when a client of another node disconnects, so each of its transactions would hold the
   * lock until it times out. A revocation therefore returns all forwarded steps that wait. Those with a live client are
   * resent, and keep their place in the queue.
   */
  #revoke(holder: Holder, why: QuorliteError): Effect[] {
    if (!holder.holdsLock) return this.#end(holder, why);
    const waiting = holder.database.lock.waiters.flatMap(({ steps }) => steps.waiting);
    const writes = waiting.filter(({ deadline }) => deadline === Infinity);
    if (writes.length > 0) this.#recallEndsAt = this.#now + RECALL.ms;
    const message = 'the leader returned this waiting request: send it again';
    const outcome = failedOutcome('LEADER_CHANGED', message, 'not-applied');
    const recall: Effect = { type: 'respond', writes, outcome };
    return [{ type: 'logRevocation', why }, recall, ...this.#end(holder, why)];
  }

  /** A step in progress fails with `why`. */
  #end(holder: Holder, why: QuorliteError | null, isCurrent: boolean = true): Effect[] {
    const { steps, claim, machine, snapshot } = holder;
    const isProposed = holder.state.name === 'committing';
    holder.snapshot = null;
    if (holder.mode === 'concurrent') this.#concurrent--;
    holder.state = { name: 'ended' };
    claim.close();
    const effects: Effect[] = [
      { type: 'release', why, snapshot, isCurrent: isCurrent && !machine.isDeleted, isProposed },
    ];
    if (steps.waiting.length > 0) {
      const error = why ?? transactionEnded('it was rolled back');
      effects.push(...this.#respond(holder, error, 0));
    }
    const writes = steps.takeQueued();
    if (writes.length > 0) effects.push({ type: 'dispatch', writes });
    return effects;
  }

  #idle(holder: Holder, results: Answer): Effect[] {
    const bytes = bytesOf(results);
    // Clients that cannot pipeline, such as libSQL's, send no keep-alive while a result is in transit.
    const transitMs = holder.steps.isPipelined ? 0 : bytes / SLOW_BYTES_PER_MS;
    this.#discountWork(holder);
    holder.state = { name: 'idle', since: this.#now + transitMs };
    return this.#respond(holder, results, bytes);
  }

  /** Finishes the newest step. Its response replaces the previous one in the pool, if it fits. */
  #respond(holder: Holder, results: Answer, bytes: number): Effect[] {
    const { steps, claim } = holder;
    const outcome = outcomeOf(holder, results);
    const respond: Effect = { type: 'respond', writes: steps.waiting, outcome };
    claim.force(this.#answers, 0);
    const fits = bytes === 0 || this.#answers.refusal(claim, bytes) === null;
    if (fits) claim.force(this.#answers, bytes);
    const next = steps.finish(outcome, bytes, fits);
    return next ? [{ type: 'dispatch', writes: next }, respond] : [respond];
  }

  /** Takes the time that the statement has waited or run so far off the transaction's age. */
  #discountWork(holder: Holder): void {
    const { work } = holder;
    if (work === null) return;
    if (this.#facts.hasLongWrites()) holder.begunAt += this.#now - work.since;
    work.since = this.#now;
  }
}

/**
 * For the first write of a deferred transaction, a turn, or a statement for which a concurrent one needs the lock. The view then
 * checks whether its earlier results are still valid.
 */
function awaitLock(transaction: Transaction, work: Work): Effect[] {
  const { snapshot } = transaction;
  transaction.state = { name: 'awaitingLock', work, readAt: snapshot?.index ?? 0 };
  transaction.snapshot = null;
  transaction.draft = null;
  return [{ type: 'acquireLock', discarded: snapshot }];
}

/** Whether a transaction that has just got the lock must give up the times of the statements that ran at the index `readAt`. */
function hasOutdatedTimes({ database, snapshot }: Holder, readAt: number): boolean {
  const { loan, index, ahead } = must(snapshot);
  if (loan) return index > readAt || ahead > 0 || !loan.isClockRight;
  return database.sqlOrder.hasWriteAfter(readAt);
}

function isLarge({ pages }: Snapshot): boolean {
  return pages.occupiedBytes > LONG_PAGE_BYTES;
}

/** Whether another write may come between the snapshot of a transaction and its commit. */
function hasBeenOvertaken(transaction: Transaction, snapshot: Snapshot, isLong: boolean): boolean {
  const { lock, sqlOrder } = transaction.database;
  if (!transaction.holdsLock) return lock.isHeld || sqlOrder.hasWriteAfter(snapshot.index);
  if (isLong && lock.isReserved) return true;
  return transaction.admitsWrites && lock.isBypassed;
}

/** The part of a holder's age that does not count towards the node's `transactionMs`. */
function exemptMs(holder: Holder): number {
  if (holder.kind !== 'lock') return 0;
  return holder.isExclusive ? Infinity : holder.workedMs;
}

export function revocationOf(holder: Holder | undefined): QuorliteError | null {
  return holder?.kind === 'lock' ? holder.revocation : null;
}

function record(holder: Holder): Effect[] {
  if (holder.kind !== 'lock' || holder.isLoan || holder.record !== 'none') return [];
  holder.record = 'pending';
  return [{ type: 'record', lock: holder }];
}

/** The outcome of a step, including the holder's current state. */
export function outcomeOf(holder: Holder | undefined, results: Answer): CommandOutcome {
  if (holder === undefined || holder.state.name === 'ended')
    return stepOutcome({ state: State.ended, ticket: 0, results });
  const needsLog = holder.kind === 'transaction' && holder.needsLog;
  const state = needsLog ? State.writing : State.reading;
  const isRestored = holder.kind === 'lock' && holder.isRestored;
  const index = isRestored ? holder.machine.applied.index : holder.snapshot?.index;
  return stepOutcome({ state, ticket: holder.ticket, results }, index);
}

/** Whether the first keyword shows that the statement writes. The view detects other writes. */
function writes(statement: Uint8Array): boolean {
  const input = new ByteReader(statement);
  const head = input.raw(Math.min(input.uint(), 16));
  return /^\s*(?:insert|update|delete|replace)\s/i.test(String.fromCharCode(...head));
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

/** By default, the page store has expired it. It does that to the oldest snapshots when it needs their space. */
export function snapshotTooOld(when: string = 'the node needed its space'): QuorliteError {
  return transactionEnded(
    `its snapshot was the oldest when ${when}, and nothing was applied`,
    'retry the whole transaction, and keep it short while other writes change many rows',
  );
}

function outOfOrder(): QuorliteError {
  return badRequest('the statements of a transaction must be sent sequentially, and only once');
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
