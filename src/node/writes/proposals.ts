/**
 * The write path of a node, from submission to outcome.
 *
 * 1. `submit` checks the node's limits and encodes the write into the open batch of its database.
 * 2. `flush` runs in the replica's loop. A leader proposes each batch as one log entry; a follower forwards the writes.
 * 3. When the entry is applied, the replica calls `takeWaiters`, and then `answer` or `failed` for each write. A
 *    follower gets its outcomes from `forwardedIn` or `forwardedOutcome`, whichever is first.
 *
 * Every command carries a session and a sequence number. A write that is in doubt after a leader change is therefore
 * resent, and still takes effect once (rules C1 to C3).
 */

import type { Raft } from '../../raft/contract.ts';
import type { OutcomeListener, StateMachine } from '../../state-machine/contract.ts';
import { isDeferred, isPostponed } from '../../state-machine/sessions/deferral.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { amendError, asQuorliteError, type Outcome, QuorliteError } from '../../util/error.ts';
import { malformed } from '../../wire/bytes.ts';
import {
  BatchBuilder,
  type CommandHeader,
  decodeCommand,
  MAINTENANCE_STEPS,
} from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import {
  ENTRY_DEFERS_EARLY,
  ENTRY_SLOW,
  type Entry,
  EntryKind,
  type LogIndex,
  type ReplicaId,
  type Term,
} from '../../wire/entry.ts';
import { isRenewal } from '../../wire/modules/renewals.ts';
import {
  COMMIT_CODE,
  hasCalls,
  isStep,
  Op,
  operationIsSlow,
  runsSql,
  STEP_CODE,
  writeOperation,
} from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import type { WriteRequest } from '../contract.ts';
import { cannotServe, mayHandBack, type Outage } from '../replica/outage.ts';
import type { Batch } from './batches.ts';
import { belongsToMain, databaseOf, encodeCommand, NO_SESSION } from './encode-command.ts';
import { Forwarding } from './forwarding.ts';
import {
  type Backlog,
  bodyOf,
  commandBytes,
  type LongWrite,
  nameOf,
  type PendingWrite,
  type SessionCursor,
  type WriteGate,
  type WriteName,
} from './pending-write.ts';
import { PendingWrites } from './pending-writes.ts';
import type { ProposalsOptions } from './proposals-options.ts';
import type { Stamper } from './timestamps.ts';
import {
  afterResend,
  failedOutcome,
  isLeaderChange,
  rejectedInDoubt,
  stoppedByOperator,
  tooLarge,
  writeTimeout,
} from './write-errors.ts';
import { type Proposed, type RoundTarget, type WriteQueue, WriteQueues } from './write-queues.ts';

/** With this many rounds in flight, new writes accumulate in the next batch (group commit). */
const MAX_BATCHES_IN_FLIGHT = 4;
/** A distant or slow quorum gets one more round per `ms` of its round trip, or writes would wait for two round trips. */
const EXTRA_BATCHES = { ms: 2, max: 124 };
/** Steps and maintenance may exceed the limits on pending writes, or the writes that wait for them could keep them from finishing. */
const STEP_CAPACITY = 2;
/** Tokens leave a reserve for administration. */
const TOKEN_CAPACITY = 7 / 8;
/** Space for the headers of an entry and its command, besides the command's scope. */
const HEADER_BYTES = 1024;
/** An ordinary failover is shorter. It is not worth rewriting the cache entries, and sending their observers a snapshot. */
const MIN_OUTAGE_MS = 3000;

type Done = (outcome: CommandOutcome) => void;

export class Proposals {
  /** True if no write was pending or queued at the last `flush`, and none has arrived since. */
  isIdle = true;
  /** The number of SQL writes outside transactions that this node's callers have submitted. */
  submittedSql = 0;
  readonly queues: WriteQueues;
  readonly #options: ProposalsOptions;
  readonly #ofCluster: Backlog = { database: MAIN_ID, pending: 0, pendingBytes: 0 };
  readonly #pending: PendingWrites;
  readonly #proposed = new Map<LogIndex, Proposed>();
  /** Number of rounds in `#proposed` that belong to the current leadership. */
  #inFlight = 0;
  /** Writes of the entry that is being applied, or was applied last. */
  #applying: readonly PendingWrite[] = [];
  /** Those writes are also queued for the next leader. */
  #applyingRequeued = false;
  /** Writes that wait for a leader, or to be resent. */
  #unsent: PendingWrite[] = [];
  /** `#unsent` may contain abandoned writes. */
  #hasAbandoned = false;
  readonly #forwarding: Forwarding;
  /** Forwarded writes that were abandoned since the last `expire`. */
  #withdrawn: PendingWrite[] = [];
  #isLeader = false;
  /** `mustWait` as of the last `flush`, so that no new write overtakes those that have waited. */
  #isPaused: boolean;
  #gate: WriteGate | null = null;
  /** Raft rejected a batch. It is retried in the next iteration, but does not schedule one. */
  #wasRejected = false;
  /** The same if every batch waits for a preload, or for its database's turn. */
  #isWaiting = false;
  #stamper: Stamper | null = null;
  #closed: QuorliteError | null = null;

  constructor(options: ProposalsOptions) {
    this.#options = options;
    this.#isPaused = options.mustWait?.() === true;
    this.queues = new WriteQueues(options);
    this.#pending = new PendingWrites(options.limits);
    this.#forwarding = new Forwarding(options);
  }

  /** Number of accepted writes that have no outcome yet. */
  get pending(): number {
    return this.#pending.count;
  }

  /** How many of them this leader has created itself, such as ticks. No limit refuses those. */
  countOwnCommands(): number {
    let count = 0;
    for (let write = this.#pending.head; write; write = write.next) {
      if (write.deadline === Infinity && write.origin === 0 && write.own === null) count++;
    }
    return count;
  }

  /** Whether `flush` would now propose a batch. */
  get canPropose(): boolean {
    if (!this.#isLeader || this.#isPaused || this.queues.isEmpty) return false;
    if (this.#wasRejected || this.#isWaiting) return false;
    return this.#inFlight < this.#maxInFlight;
  }

  /** Whether the next batch is being sent to the followers before it is proposed. */
  get isPreloading(): boolean {
    return this.queues.isPreloading;
  }

  get #maxInFlight(): number {
    const { quorumRttMs, storeMs = 0 } = this.#options.timeouts;
    const extra = Math.floor((quorumRttMs + storeMs) / EXTRA_BATCHES.ms);
    return MAX_BATCHES_IN_FLIGHT + Math.min(extra, EXTRA_BATCHES.max);
  }

  /** The replicated time that an entry would get now. Undefined unless this node leads. */
  elapsed(): number | undefined {
    return this.#stamper?.elapsed();
  }

  /** The date that an entry would get now. Undefined unless this node leads. */
  date(): number | undefined {
    return this.#stamper?.date();
  }

  /** The current time as SQL sees it, which may advance to `wanted`: see `Stamper.wall`. Leader only. */
  wall(wanted?: number, trustedMs?: number): number {
    return this.#stamper!.wall(wanted, trustedMs);
  }

  /** The write that makes other SQL writes wait on this leader, if any. */
  get longWrite(): LongWrite | null {
    return this.#gate?.longWrite ?? null;
  }

  /** Null unless this node leads, and has recently had a transaction or a long write. */
  get gate(): WriteGate | null {
    return this.#gate;
  }

  /** Whether a long write runs on this leader, or waits for the write lock. */
  get hasLongWrite(): boolean {
    return this.#gate?.hasLongWrite === true;
  }

  /** Stops a long write, which then fails with `error`. Returns false if it has finished or is already proposed. */
  cancelLongWrite(id: number, error?: QuorliteError): boolean {
    return this.#gate?.cancel(id, error ?? stoppedByOperator()) === true;
  }

  // Step 1: accepting writes.

  /**
   * Accepts a local write. If `header` is a session of this node, its sequence number advances. Throws `OVERLOADED`,
   * `BAD_REQUEST`, `ENTRY_TOO_LARGE` and the like, in which case nothing was accepted.
   */
  submit(request: WriteRequest, header: CommandHeader | SessionCursor, done: Done): PendingWrite {
    const options = this.#options;
    const { code } = request;
    const database = databaseOf(request);
    const queue = this.queues.of(database);
    const { batches } = queue;
    this.#checkCapacity(queue, code, request);

    // Encode the command directly into the open batch, which usually becomes its entry without a copy.
    const batch = batches.open();
    const { builder } = batch;
    const { writer } = builder;
    const { scope, maxSteps } = request;
    const extras = database || maxSteps !== undefined ? { database, maxSteps } : undefined;
    const { session, sequence, acknowledged, key, order } = header;
    builder.begin(session, sequence, acknowledged, key, scope, extras, order);
    const bodyAt = writer.length;
    try {
      this.#encode(builder, request, database);
    } catch (error) {
      batches.cancel(batch);
      throw error;
    }
    const slow = operationIsSlow(writer.bytes, bodyAt);
    const alone = options.needsOwnEntry(writer.bytes, bodyAt, writer.length);

    // The write is accepted. Record it as pending, with its place in the batch.
    const deadline = options.clock.now() + request.timeoutMs;
    const own = 'settle' in header ? header : null;
    const start = builder.end();
    const bytes = builder.bytes - start + builder.textBytes;
    const backlog = this.#backlogOf(queue, code);
    const write = this.#pending.add(backlog, done, deadline, own, header.sequence, bytes);
    this.isIdle = false;
    if (own) own.sequence++;
    if (request.waitForLongWrites) write.restartMs = request.timeoutMs;
    write.failover = request.failover === true;
    write.isRemote = request.isRemote === true;
    const isSql = runsSql(code);
    if (isSql) this.submittedSql++;
    write.isRenewal = !isSql && isRenewal(code);
    write.builder = builder;
    write.start = start;
    write.end = builder.bytes;
    write.textAt = builder.textAt;

    // Leave it in the batch, unless it takes another route. A follower forwards the writes of all databases in arrival order.
    const isForwarded = database !== MAIN_ID && !this.#isLeader;
    const isRedirected = !isSql && this.queues.isRedirected(code);
    const leavesBatch = isForwarded || isRedirected || this.#isPaused;
    const isHeld = leavesBatch || this.#isForGate(code, database);
    // With other pending writes, it could overtake one of its own client.
    const mayBeLarge = isSql && !isHeld && this.pending === 1 && this.#isLeader;
    if (mayBeLarge && options.largeWrites && builder.textBytes === 0) {
      const body = writer.bytes.subarray(bodyAt, write.end);
      write.isLarge = options.largeWrites.isLarge(body, request, { session, sequence, key });
    }
    if (isHeld || write.isLarge || this.#needsTrial(code)) {
      batches.takeOut(batch, write);
      write.submitted = write.command;
      this.route(write, write.command!.subarray(bodyAt - start));
    } else {
      batches.enter(batch, write, slow, alone);
      this.queues.added(queue, write, code);
    }
    return write;
  }

  #checkCapacity(queue: WriteQueue, code: number, request?: WriteRequest): void {
    if (this.#closed) throw this.#closed;
    let factor = 1;
    if (isStep(code) || request?.maxSteps === MAINTENANCE_STEPS) factor = STEP_CAPACITY;
    else if (request?.isOfToken) factor = TOKEN_CAPACITY;
    this.#pending.checkCapacity(this.#backlogOf(queue, code), factor);
  }

  /** Every database needs the operations of the cluster, so they have a share of their own, apart from that of `main`. */
  #backlogOf(queue: WriteQueue, code: number): Backlog {
    return this.queues.isShared && belongsToMain(code) ? this.#ofCluster : queue;
  }

  /** Appends the operation to the command that `builder` has begun, and checks its form and size. */
  #encode(builder: BatchBuilder, request: WriteRequest, database: DatabaseId): void {
    const { operation, scope, isRemote } = request;
    const options = this.#options;
    const { writer } = builder;
    const bodyAt = writer.length;
    if (typeof operation === 'function') {
      operation(writer);
      // Validating locally encoded bytes would cost a third of a write. Only module calls must be valid to enter the log.
      if (hasCalls(writer.bytes, bodyAt)) {
        options.validate?.(writer.bytes.subarray(bodyAt, writer.length), database, isRemote);
      }
    } else {
      options.validate?.(operation, database, isRemote);
      // A forwarded command cannot refer to the SQL of an earlier command in the batch.
      if (this.#isLeader) builder.writeEncoded(operation);
      else writer.raw(operation);
    }
    const bytes = writer.length - bodyAt + builder.textBytes;
    // UTF-8 takes up to three bytes for each UTF-16 unit.
    const scopeBytes = 3 * (scope?.length ?? 0);
    if (bytes + HEADER_BYTES + scopeBytes > options.maxEntryBytes()) throw tooLarge(bytes);
  }

  /** Accepts a command that a follower forwarded. The follower enforces its deadline. */
  submitForwarded(command: Uint8Array, done: Done, origin: ReplicaId = 0): void {
    if (!this.#isLeader) {
      done(failedOutcome('NOT_LEADER', 'this node is not the leader', 'not-applied'));
      return;
    }
    try {
      const { body, session, sequence, resolution, database = MAIN_ID } = decodeCommand(command);
      if (resolution !== undefined) throw malformed('a forwarded resolution');
      this.#checkCapacity(this.queues.of(database), body[0]!);
      const original = this.#findApplying(command, session, sequence);
      if (original?.database === database) {
        original.done = done;
        return;
      }
      this.#options.validate?.(body, database);
      const write = this.#addEncoded(database, body[0]!, command, sequence, done);
      write.origin = origin;
      write.isRenewal = isRenewal(body[0]!);
      this.route(write, body);
    } catch (error) {
      done({ ok: false, index: 0, error: asQuorliteError(error, 'not-applied') });
    }
  }

  /**
   * Finds the first attempt of a resent write in an entry that is slow to apply. The retry takes over that attempt's
   * outcome, which may be too large for the session to retain for a duplicate.
   */
  #findApplying(command: Uint8Array, session: number, sequence: number): PendingWrite | null {
    // Almost always, all writes of the entry already have their outcome.
    if (!this.#applying.at(-1)?.done) return null;
    for (const write of this.#applying) {
      if (write.sequence !== sequence || !write.done) continue;
      // Only forwarded writes qualify: a local caller still waits for its own.
      const wasEncodedHere = write.builder !== null;
      if (wasEncodedHere) continue;
      const other = commandBytes(write);
      // Writes without a session all have the same numbers, and differ in their idempotency keys.
      const isSame =
        session === 0 ? equalBytes(other, command) : decodeCommand(other).session === session;
      if (isSame) return write;
    }
    return null;
  }

  #addEncoded(
    database: DatabaseId,
    code: number,
    bytes: Uint8Array,
    sequence: number,
    done: Done,
  ): PendingWrite {
    const backlog = this.#backlogOf(this.queues.of(database), code);
    const write = this.#pending.add(backlog, done, Infinity, null, sequence, bytes.length);
    write.command = bytes;
    this.isIdle = false;
    return write;
  }

  /** Sends a write that is in no batch to the leader, to the transaction gate, or into the next entry. */
  route(write: PendingWrite, body: Uint8Array = bodyOf(write)): void {
    if (!write.done) return;
    if (isStep(body[0])) {
      const runsLocally = this.#options.takeLocally?.(write, body);
      if (runsLocally) return;
    }
    if (!this.#isLeader) {
      // Earlier writes go first.
      this.#unsent.push(...this.queues.drain());
      this.#requeue(write);
      this.#options.wake();
    } else if (this.#isPaused) {
      this.#unsent.push(write);
      this.#options.wake();
    } else if (write.isLarge || this.#needsTrial(body[0]!)) {
      this.openGate().defer(write, true);
    } else if (this.#isForGate(body[0]!, write.database)) {
      this.openGate().take(write);
    } else {
      this.enqueue(write, body);
    }
  }

  #needsTrial(code: number): boolean {
    return this.#options.needsTrials?.() === true && runsSql(code) && code !== Op.pages;
  }

  #isForGate(code: number, database: DatabaseId): boolean {
    return isStep(code) || this.#gate?.holds(code, database) === true;
  }

  /** Adds a write to the next entry, bypassing the transaction gate. */
  enqueue(write: PendingWrite, body: Uint8Array = bodyOf(write)): void {
    if (!write.done) return;
    const slow = operationIsSlow(body, 0);
    const alone = this.#options.needsOwnEntry(body, 0, body.length);
    this.queues.push(write, body, slow, alone);
  }

  /** Proposes a command of this leader in its own entry, bypassing the gate. It is never resent to another leader. */
  proposeAlone(command: Uint8Array, slow: boolean, done: Done): void {
    const { body, database = MAIN_ID } = decodeCommand(command);
    const write = this.#addEncoded(database, body[0]!, command, 0, done);
    this.queues.push(write, body, slow, true);
  }

  // Step 2: proposing or forwarding.

  /** Proposes or forwards the queued writes. A leader fails them with `refusal`, if its log has one. */
  flush(raft: Raft, refusal?: QuorliteError | null): void {
    this.#isPaused = this.#options.mustWait?.() === true;
    if (this.#isPaused) return;
    if (this.#isLeader) this.#flushAsLeader(raft, refusal);
    else this.#flushAsFollower(raft.leader);
    const hasWrites = this.pending > 0 || this.#unsent.length > 0;
    this.isIdle = !hasWrites && this.queues.isEmpty;
  }

  #flushAsFollower(leader: ReplicaId): void {
    if (!this.queues.isEmpty) this.#unsent.push(...this.queues.drain());
    if (leader === 0 || this.#unsent.length === 0) return;
    const writes = this.#takeUnsent();
    this.#unsent = this.#forwarding.send(leader, writes);
  }

  #flushAsLeader(raft: Raft, refusal?: QuorliteError | null): void {
    this.#wasRejected = false;
    this.#isWaiting = false;
    if (this.#unsent.length > 0) {
      for (const write of this.#takeUnsent()) this.#resend(write);
    }
    if (refusal) {
      // A long write would wait for its refused resolution forever.
      if (this.hasLongWrite) this.closeGate();
      for (const write of this.queues.drain())
        this.abandon(write, (outcome) => amendError(refusal, { outcome }));
    } else if (this.canPropose) this.#proposeRounds(raft);
  }

  #resend(write: PendingWrite): void {
    try {
      if (this.#options.validatesResent) this.#options.validate?.(bodyOf(write), write.database);
    } catch (error) {
      this.abandon(write, (outcome) => amendError(asQuorliteError(error), { outcome }));
    }
    this.route(write);
  }

  /** In a round, the databases take turns to propose their batches. It is in flight until its last entry is applied. */
  #proposeRounds(raft: Raft): void {
    let last: Proposed | undefined;
    const target: RoundTarget = {
      maxRounds: this.#maxInFlight,
      unsentBytes: 0,
      lastIndex: () => raft.lastIndex,
      propose: (queue, batch) => {
        target.unsentBytes += batch.builder.bytes;
        const proposed = this.#propose(raft, queue, batch);
        last = proposed ?? last;
        return proposed !== null;
      },
    };
    while (this.canPropose) {
      this.#wasRejected = !this.queues.proposeRound(target);
      if (last === undefined || last.isLastOfRound) {
        // This round has proposed nothing.
        this.#isWaiting = true;
      } else {
        last.isLastOfRound = true;
        this.#inFlight++;
      }
    }
    // A preload starts only after Raft has sent the earlier entries.
    if (this.isPreloading && last !== undefined) this.#options.wake();
  }

  #takeUnsent(): PendingWrite[] {
    return this.#unsent.splice(0).filter(({ done }) => done !== null);
  }

  #propose(raft: Raft, queue: WriteQueue, batch: Batch): Proposed | null {
    const { builder, writes, slow, preload } = batch;
    const { wall, elapsed } = this.#stamper!.next();
    const record = builder.finish(wall, elapsed, this.#options.seed());
    const defersEarly = this.#options.long?.defersEarly(queue.database);
    const flags = (slow ? ENTRY_SLOW : 0) | (defersEarly ? ENTRY_DEFERS_EARLY : 0);
    const entry = raft.propose(record, EntryKind.commands, flags);
    const isRejected = typeof entry === 'string';
    if (isRejected) return null;
    queue.batches.proposed(record.length);
    // A preload has counted as the attempt already.
    if (preload === null) {
      for (const write of writes) write.attempts++;
    }
    for (const { origin } of writes) {
      if (origin !== 0) raft.awaitedBy(origin, entry.index);
    }
    const proposed = { term: entry.term, queue, writes, isLastOfRound: false, requeued: false };
    this.#proposed.set(entry.index, proposed);
    return proposed;
  }

  #leaveFlight({ queue, isLastOfRound }: Proposed): void {
    queue.inFlight--;
    if (isLastOfRound) this.#inFlight--;
    this.#isWaiting = false;
  }

  // Step 3: outcomes.

  /**
   * Returns the writes of the entry that is about to be applied, or null if this node did not propose it. They no longer
   * time out: applying may take long, but their outcome is certain to arrive.
   */
  takeWaiters(index: LogIndex, term: Term): readonly PendingWrite[] | null {
    const proposed = this.#proposed.get(index);
    if (proposed) {
      this.#proposed.delete(index);
      if (!proposed.requeued) {
        this.#leaveFlight(proposed);
        this.queues.applying(proposed.queue, proposed.writes);
      }
    }
    // A different term means that our entry was truncated. Its writes are already queued for the next leader.
    const writes = proposed && proposed.term === term ? proposed.writes : null;
    if (writes !== null) {
      for (const write of writes) write.isApplying = true;
    }
    this.#applyingRequeued = proposed?.requeued === true;
    this.#applying = writes ?? [];
    return writes;
  }

  /**
   * Returns the listener for an entry with writes that this node has forwarded, or null (rule F8). An error is left to the
   * leader, because it may be that of another attempt, or mean that the write has not run yet.
   */
  forwardedIn(entry: Entry): OutcomeListener | null {
    const writes = this.#forwarding.commands.findIn(entry);
    if (writes === null) return null;
    return (ordinal, outcome) => {
      const write = writes.get(ordinal);
      if (write && outcome.ok) this.forwardedOutcome(write.forwardedAs, outcome);
    };
  }

  /** Receives a write's error from the state machine. A write that has not run yet goes to the leader's gate. */
  failed(write: PendingWrite, outcome: CommandOutcome): void {
    if (!isDeferred(outcome) && !isPostponed(outcome)) {
      this.answer(write, outcome);
      return;
    }
    write.isApplying = false;
    if (isPostponed(outcome)) this.queues.postponed();
    else this.#options.largeWrites?.forget();
    if (this.#applyingRequeued) return;
    // This attempt has had no effect, and never will.
    write.attempts--;
    if (this.#isLeader && !this.#closed) this.openGate().defer(write, isDeferred(outcome));
    else this.#requeue(write);
  }

  /** Completes a write. Later calls for the same write are ignored. */
  answer(write: PendingWrite, outcome: CommandOutcome): void {
    const { done } = write;
    if (!done) return;
    write.done = null;
    this.#pending.remove(write);
    write.own?.settle(write.sequence);
    if (write.forwardedAs !== 0) this.#forwarding.forget(write);
    const wasResent = write.attempts > 1;
    done(wasResent ? afterResend(write, outcome) : outcome);
  }

  /** Handles the outcome of a forwarded write. The write completes once this node has applied its entry. */
  forwardedOutcome(id: number, outcome: CommandOutcome): void {
    const latest = this.#forwarding.takeCurrent(id);
    const write = latest ?? this.#forwarding.takeSuperseded(id);
    if (!write) return;
    const isFinal = outcome.ok || outcome.index > 0;
    if (isFinal) {
      write.earlyOutcome = outcome;
      this.#answerEarly(write, false);
      if (write.done) this.#options.whenApplied(outcome.index, () => this.answer(write, outcome));
      return;
    }
    // This attempt failed, but an earlier one may still take effect.
    const { error } = outcome;
    if (error.outcome === 'not-applied') write.attempts--;
    if (latest === undefined) return;
    if (isLeaderChange(error)) this.#unsent.push(write);
    else if (write.attempts > 0) this.answer(write, rejectedInDoubt(error));
    else this.answer(write, outcome);
  }

  /**
   * Completes a write whose entry is stuck after a long one on this follower. A SQL write does so only instead of
   * timing out, or if the disk is stuck (rule P13). The others, such as lease renewals, must continue. A transaction step never
   * waits, because it may hold the write lock. Nor does a remote client wait for a node that is catching up.
   */
  #answerEarly(write: PendingWrite, isDue: boolean): void {
    const { long } = this.#options;
    if (!write.done || write.earlyOutcome === null || !long) return;
    const skipsReplica = write.isRemote && long.isCatchingUp?.();
    if (!skipsReplica) {
      const mayBeStep = write.earlyOutcome.ok && write.earlyOutcome.result.type === 'statements';
      const isStalled = long.isStalled();
      // Most writes return here, without being decoded.
      if (!isStalled && !mayBeStep) return;
      const code = bodyOf(write)[0]!;
      if (!isStalled && code !== STEP_CODE) return;
      const isSql = runsSql(code) || code === COMMIT_CODE;
      const canWait = !isDue && !long.isDiskStuck?.();
      if (isSql && canWait) return;
    }
    long.answeredEarly(write.earlyOutcome.index);
    this.answer(write, write.earlyOutcome);
  }

  // Leader changes and snapshots.

  /** This node became the leader. */
  lead(stamper: Stamper): void {
    this.#isLeader = true;
    this.#isPaused ||= this.#options.mustWait?.() === true;
    this.#stamper = stamper;
    this.#unsent.push(...this.#forwarding.drain());
  }

  /** The leader or the term changed, or the connection to the leader was lost. Writes in doubt will be resent. */
  leaderChanged(): void {
    const wasLeader = this.#isLeader;
    this.#isLeader = false;
    this.#stamper = null;
    if (wasLeader) {
      for (const write of this.#takeUnsent()) this.#requeue(write);
      // The entries stay in `#proposed`, because they may still commit.
      const inDoubt: PendingWrite[] = [];
      for (const proposed of this.#proposed.values()) {
        if (proposed.requeued) continue;
        inDoubt.push(...proposed.writes);
        this.#leaveFlight(proposed);
        proposed.requeued = true;
      }
      for (const write of inDoubt) this.#requeue(write);
      for (const write of this.queues.drain()) this.#requeue(write);
      this.closeGate();
    }
    this.#unsent.push(...this.#forwarding.drain());
    if (this.#unsent.length > 0) this.#options.wake();
  }

  /** Queues a local write for the next leader. A forwarded write fails, and its follower resends it. */
  #requeue(write: PendingWrite): void {
    if (!write.done) return;
    if (write.outlivesLeader) {
      this.#unsent.push(write);
      return;
    }
    const outcome = write.attempts > 0 ? 'unknown' : 'not-applied';
    this.answer(write, failedOutcome('LEADER_CHANGED', 'the leader changed', outcome));
  }

  /** Leader only. */
  openGate(): WriteGate {
    this.#gate ??= this.#options.openGate!();
    return this.#gate;
  }

  /** Aborts all interactive transactions. */
  closeGate(): void {
    const gate = this.#gate;
    this.#gate = null;
    const waiting = gate?.close() ?? [];
    for (const write of waiting) this.#requeue(write);
  }

  /** A snapshot replaced the log up to `index`. The writes of those entries are resent (rule S9). */
  skipped(index: LogIndex): void {
    for (const [at, proposed] of this.#proposed) {
      if (at > index) continue;
      this.#proposed.delete(at);
      if (proposed.requeued) continue;
      this.#unsent.push(...proposed.writes);
      this.#leaveFlight(proposed);
    }
  }

  // Tick entries, which advance the replicated clock.

  /**
   * Proposes a tick if the replicated time `due` has passed and no pending write would advance the database's clock.
   * Returns the milliseconds until `due`, or `Infinity` if there is nothing to wait for.
   */
  tickWhenDue(due: number, database: DatabaseId = MAIN_ID): number {
    const { queues } = this;
    // Writes that wait for a long write, or belong to another database, do not advance it.
    const mayHaveOthers = queues.isShared || this.hasLongWrite;
    const isAdvancing = mayHaveOthers ? queues.isAdvancing(queues.of(database)) : this.pending > 0;
    if (!this.#isLeader || this.#closed || isAdvancing) return Infinity;
    if (this.#options.mustWait?.()) return Infinity;
    const remainingMs = due - this.#stamper!.elapsed();
    if (remainingMs > 0) return remainingMs;
    this.tick(() => {}, database);
    return Infinity;
  }

  /** Calls `run` once the records that expired while this node was down are gone from `state`; usually immediately. */
  whenAwake(
    state: Pick<StateMachine, 'elapsed' | 'nextExpiry' | 'database'>,
    run: () => void,
  ): void {
    const wokeAt = this.#stamper?.wokeAt ?? 0;
    const hasExpiredRecords = state.elapsed < wokeAt && state.nextExpiry() <= wokeAt;
    if (hasExpiredRecords && !this.#closed) this.tick(run, state.database.id);
    else run();
  }

  /** Proposes a tick. Calls `done` when it and the database's earlier writes are applied, or when leadership is lost. */
  tick(done: () => void, database: DatabaseId = MAIN_ID): void {
    const command = encodeCommand(NO_SESSION, Uint8Array.of(Op.tick), undefined, { database });
    const write = this.#addEncoded(database, Op.tick, command, 0, done);
    this.route(write);
  }

  /**
   * Shortens all TTLs by an outage that has just ended with this node's election. No write or read of its term precedes
   * that. `level` is the feature level at the end of the log.
   */
  reportOutage(raft: Raft, outageMs: number, level: number): void {
    if (outageMs < MIN_OUTAGE_MS || level < Since.outages) return;
    const builder = new BatchBuilder();
    builder.begin(0, 0, 0);
    writeOperation(builder.writer, { op: 'tick', outageMs });
    builder.end();
    const { wall, elapsed } = this.#stamper!.next();
    raft.proposeFirst(builder.finish(wall, elapsed, this.#options.seed()));
  }

  // Timeouts and shutdown.

  /** Aborts a write. If it was already proposed or forwarded, it may still take effect. */
  abandon(write: PendingWrite, error: (outcome: 'unknown' | 'not-applied') => QuorliteError): void {
    if (!write.done) return;
    this.#hasAbandoned = true;
    const awaitsLeader = !this.#isLeader && write.earlyOutcome === null;
    if (write.attempts === 0) write.batches?.withdrawn();
    else if (awaitsLeader) this.#withdrawn.push(write);
    const outcome = write.attempts === 0 ? 'not-applied' : 'unknown';
    this.answer(write, { ok: false, index: 0, error: error(outcome) });
  }

  /** Abandons writes that `origin` forwarded, which cancels a trial run for which no other caller waits. */
  abandonForwarded(origin: ReplicaId, names: readonly WriteName[]): void {
    const named = new Set<WriteName | null>(names);
    // If the follower has a new attempt of the same write, this code makes it resend that.
    const error = (outcome: Outcome): QuorliteError =>
      new QuorliteError('LEADER_CHANGED', 'the leader returned this request', { outcome });
    for (let write = this.#pending.head; write;) {
      const { next } = write;
      if (write.origin === origin && named.has(nameOf(write))) this.abandon(write, error);
      write = next;
    }
  }

  /** Reports abandoned writes to the leader, except those that a client has sent again. */
  #reportWithdrawn(): void {
    const names = new Set(this.#withdrawn.splice(0).map(nameOf));
    for (let write = this.#pending.head; write; write = write.next) names.delete(nameOf(write));
    const writes = [...names].filter((name) => name !== null);
    if (writes.length > 0) this.#options.long?.abandoned(writes);
  }

  /** Fails writes that have passed their deadline or can move to another node, and queues those that may be lost for resending. */
  expire(leaderKnown: boolean, slowLink: string = '', outage: Outage | null = null): void {
    const now = this.#options.clock.now();
    // Timeouts restart while writes wait for a slow link or a long write, because the cluster is available.
    const isExtended =
      this.#pending.head !== null && (slowLink !== '' || this.#options.long?.isRunning() === true);
    for (let write = this.#pending.head; write;) {
      const { next } = write;
      if (isExtended && write.restartMs > 0) write.deadline = now + write.restartMs;
      const isDue = write.deadline <= now;
      this.#answerEarly(write, isDue);
      if (isDue && !write.isApplying)
        this.abandon(write, (outcome) => writeTimeout(leaderKnown, outcome, slowLink));
      if (
        outage?.canForward === false &&
        !write.isApplying &&
        mayHandBack(write, write.deadline - now)
      )
        this.abandon(write, (outcome) => cannotServe(outage, outcome));
      write = next;
    }

    // Drop the abandoned writes, here and on the leader.
    if (this.#hasAbandoned) this.#unsent = this.#takeUnsent();
    this.#hasAbandoned = false;
    if (this.#withdrawn.length > 0) this.#reportWithdrawn();

    // Resend the forwarded writes that have had no response.
    if (isExtended) this.#forwarding.postpone();
    this.#unsent.push(...this.#forwarding.overdue());
    this.queues.sweep(now, this.#gate);
  }

  /** Fails all pending and future writes with `error`. */
  close(error: QuorliteError): void {
    this.#closed = error;
    this.answerAll(error);
    this.closeGate();
  }

  /** Fails all pending writes with `error`. */
  answerAll(error: QuorliteError): void {
    this.#hasAbandoned = true;
    for (let write = this.#pending.head; write; write = this.#pending.head) {
      write.batches?.withdrawn();
      const outcome = write.attempts === 0 ? 'not-applied' : 'unknown';
      this.answer(write, failedOutcome(error.code, error.message, outcome));
    }
  }
}
