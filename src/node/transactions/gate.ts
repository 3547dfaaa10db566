/**
 * The entry point of interactive transactions and long writes on the leader. It dispatches each step to its
 * transaction, deduplicates resent steps, and enforces `transactionIdleMs` and `transactionMs`. A gate exists from the
 * first step or deferred write until leadership is lost or it has been unused for a while.
 */

import type { TimerHandle } from '../../platform/contract.ts';
import { FLAG_SCRIPT, LOST_TRANSCRIPT } from '../../state-machine/interactive/transcript.ts';
import { reword } from '../../state-machine/legacy/rewording.ts';
import { endOfEncoded } from '../../state-machine/validation/well-formed.ts';
import { amendError, asQuorliteError, badRequest, type QuorliteError } from '../../util/error.ts';
import { ByteReader, malformed } from '../../wire/bytes.ts';
import { type Command, decodeCommand, SEED_BYTES } from '../../wire/command.ts';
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
  PIPELINE_MAX,
  type Step,
  type TransactionMode,
  transactionEnded,
} from '../../wire/transaction-steps.ts';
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
import { describeWrite, LongWrites, tokenName } from './long-writes.ts';
import { notKept, OpenTransactions, outcomeOf } from './open-transactions.ts';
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

export class TransactionGate implements WriteGate {
  readonly #node: NodeInside;
  readonly #open: OpenTransactions;
  readonly #long: LongWrites;
  /** The id of the long write that was logged last. */
  #reported = 0;
  readonly #byId = new Map<string, Transaction>();
  readonly #ends = new Map<string, { ticket: number; why: QuorliteError | null }>();
  readonly #commits = new Map<PendingWrite, Proposal>();
  #timer: TimerHandle;
  #usedAt: number;
  /** Arrival time of the first step in this event-loop tick, or null. */
  #sliceStart: number | null = null;

  constructor(node: NodeInside) {
    this.#node = node;
    this.#open = new OpenTransactions(node, ({ id, ticket }, why) => this.#ended(id, ticket, why));
    this.#long = new LongWrites(node, this.#open.lock);
    this.#usedAt = node.now();
    this.#timer = node.options.platform.timers.after(CHECK_MS, () => this.#checkTimeouts());
  }

  get longWrite(): LongWrite | null {
    const running = this.#longStatement;
    if (running === null) return this.#long.current;
    return (running.status ??= {
      ...describeWrite(this.#node, running.command),
      startedAt: running.since,
    });
  }

  get hasLongWrite(): boolean {
    return this.#long.isActive || this.#longStatement !== null;
  }

  /** The lock holder's statement, if it has been running for a while. */
  get #longStatement(): Transaction['running'] {
    const { running, snapshot } = this.#open.lock.holder ?? {};
    return running && snapshot && this.#node.now() - running.since >= CHECK_MS ? running : null;
  }

  defer(write: PendingWrite, isLong: boolean): void {
    this.#usedAt = this.#node.now();
    const { commit, ordinal } = this.#commits.get(write) ?? {};
    const isLast =
      ordinal === this.#node.replica.proposals.sqlOrder.count && !this.#open.lock.isHeld;
    // A deferred commit loses its place in the log.
    if (commit)
      this.#putTranscript(write, decodeCommand(commandBytes(write)), {
        ...commit,
        isSlow: commit.isSlow || commit.transaction.slow,
        isOvertaken: commit.isOvertaken || !isLong || !isLast,
      });
    if (isLong) this.#long.add(write);
    else this.#long.postpone(write);
  }

  #putTranscript(write: PendingWrite, command: Command, commit: Commit | null): void {
    const operation = commit === null ? LOST_TRANSCRIPT : encodeCommit(commit, this.#node.replica);
    write.command = encodeCommand(command, operation, command.scope, command);
  }

  cancel(id: number, error: QuorliteError): boolean {
    const { holder } = this.#open.lock;
    if (holder?.running?.status?.id !== id) return this.#long.cancel(id, error);
    this.#open.end(holder!, error);
    return true;
  }

  *running(): Iterable<Running> {
    const { lock } = this.#open;
    const waitingWriters = lock.waiting + this.#long.waiting;
    const queued = new Set(lock.waiters);
    for (const transaction of this.#byId.values()) {
      const isBusy = transaction.answer === null;
      yield {
        key: transaction,
        kind: 'transaction',
        mode: transaction.mode,
        state: queued.has(transaction) ? 'waiting' : isBusy ? 'running' : 'idle',
        token: tokenName(this.#node, transaction.scope) ?? null,
        sql: newestSql(transaction),
        startedAt: transaction.arrivedAt,
        ...(transaction === lock.holder && { waitingWriters }),
        cancel: () => this.#open.end(transaction, cancelledByOperator()),
      };
    }
    const long = this.#long.running;
    if (long === null) return;
    const { id, token, sql, startedAt, steps, maxSteps } = long.status;
    yield {
      key: long.status,
      kind: 'write',
      state: long.isProposed ? 'committed' : 'running',
      token: token || null,
      sql,
      startedAt,
      waitingWriters,
      ...(maxSteps > 0 && { progress: { steps, maxSteps } }),
      cancel: (error) => this.#long.cancel(id, error),
    };
  }

  holds(code: number): boolean {
    return runsSql(code) && this.#open.lock.isHeld;
  }

  take(write: PendingWrite): void {
    const { options, replica } = this.#node;
    const command = decodeCommand(commandBytes(write));
    if (command.body[0] !== STEP_CODE && this.#long.join(write, command)) return;
    if (!isStep(command.body[0])) this.#open.lock.hold(write);
    else if (this.#isSliceUsedUp())
      options.platform.timers.soon(() => replica.proposals.route(write));
    else {
      try {
        this.#step(write, command, decodeStep(command.body));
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
    const mode = action === 'deferred' && flags & FLAG_CONCURRENT ? 'concurrent' : action;
    // From level 3 on, every future leader supports pipelining.
    const pipelines =
      (flags & FLAG_PIPELINED) !== 0 &&
      this.#node.replica.stateMachine.level >= Since.pipelinedTransactions;
    const owner = ownerOf(id);
    // Read-only transactions may use only half of the slots, and tokens leave a reserve.
    const part = (mode === 'readonly' ? 1 / 2 : 1) * (owner === ADMIN ? 1 : 7 / 8);
    if (this.#byId.size >= limits.maxTransactions * part)
      throw overloaded(`${this.#byId.size} transactions are open`, 'maxTransactions');
    const random = new Uint8Array(SEED_BYTES + TICKET_BYTES);
    platform.entropy.fill(random);
    const transaction: Transaction = {
      id,
      ticket: random.slice(SEED_BYTES).reduce((ticket, byte) => ticket * 256 + byte, 1),
      mode,
      hasReadClock: false,
      draft: mode === 'concurrent' ? newDraft() : null,
      scope,
      claim: new Claim(owner),
      slow: (flags & FLAG_SLOW) !== 0,
      isBrief: (flags & FLAG_BRIEF) !== 0,
      maxSteps,
      seed: random.slice(0, SEED_BYTES),
      snapshot: null,
      holdsLock: false,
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
      maxIdleMs: idleLimitMs(flags, limits.transactionIdleMs),
      origin: write.origin,
    };
    this.#byId.set(id, transaction);
    this.#open.begin(transaction);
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
    else this.#open.run(transaction, statement);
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
    const { lock } = this.#open;
    const mayLog = command.body[0] === COMMIT_CODE;
    const propose = (commit: Commit | null): void => {
      const ordinal = this.#node.replica.proposals.sqlOrder.count + 1;
      this.#commits.set(write, { original: commandBytes(write), commit, ordinal });
      this.#putTranscript(write, command, commit);
      if (commit?.isLong) this.#long.add(write);
      // Any SQL entry would discard the trial.
      else if (transaction === undefined && this.#long.isActive) lock.hold(write);
      else if (transaction?.draft && lock.isHeld) lock.hold(write);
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
    const { options, replica, shuttingDown } = this.#node;
    const now = this.#node.now();
    for (const transaction of [...this.#byId.values()]) {
      // Its statement or result may be crossing a slow link between nodes.
      if (this.#node.timeouts.movingLink(transaction.origin)?.bytesPerSecond)
        transaction.idleSince = Math.max(transaction.idleSince, now);
      const isDismissed = shuttingDown && transaction.begunAt < Infinity;
      const why = isDismissed
        ? transactionEnded('the leader is shutting down')
        : (this.#tokenError(transaction.scope) ?? this.#overdue(transaction, now));
      if (why === null) continue;
      if (transaction.holdsLock) {
        options.logger.warn('write lock revoked', { reason: why.message });
        this.#open.recallWaiters();
      }
      this.#open.end(transaction, why);
    }
    this.#open.limitSnapshots([...this.#byId.values()]);
    this.#open.lock.prune();
    const long = this.#long.running;
    const revoked = this.#tokenError(long?.scope);
    if (revoked !== null) this.#long.cancel(long!.status.id, revoked);
    this.#long.check(now);
    this.#report(now);
    for (const write of this.#commits.keys()) if (write.done === null) this.#commits.delete(write);
    this.#timer = options.platform.timers.after(CHECK_MS, () => this.#checkTimeouts());
    if (this.#long.isActive) this.#usedAt = now;
    if (this.#byId.size === 0 && now - this.#usedAt > LINGER_MS) replica.proposals.closeGate();
  }

  #report(now: number): void {
    const write = this.longWrite;
    if (write === null || write.id === this.#reported || now - write.startedAt < REPORT_MS) return;
    const { id, token, sql, startedAt } = write;
    this.#reported = id;
    const ms = Math.round(now - startedAt);
    this.#node.options.logger.info('long write is running: other SQL writes wait', {
      id,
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
    { idleSince, maxIdleMs, begunAt, running, waiting }: Transaction,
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
    if (until - begunAt <= transactionMs) return null;
    return transactionEnded(
      `it was open for ${transactionMs} ms (limit transactionMs)`,
      'use shorter transactions, or raise that limit on all nodes',
    );
  }

  close(): PendingWrite[] {
    // Restore the original commands. With a transcript, the next leader would mix this leader's
    // timestamps into its own.
    for (const [write, { original }] of this.#commits) write.command = original;
    this.#node.options.platform.timers.cancel(this.#timer);
    const writes = [...this.#long.close(), ...this.#open.lock.close()];
    for (const transaction of [...this.#byId.values()]) {
      // A transaction that has not begun is resent to the next leader.
      if (transaction.begunAt === Infinity) {
        writes.push(...transaction.waiting.splice(0), ...[...transaction.queued.values()].flat());
        transaction.queued.clear();
      }
      this.#open.end(transaction, transactionEnded('the leader changed'));
    }
    this.#open.close();
    return writes;
  }
}

/** The token in the prefix that `ownedStep` gave an id. With auditing, the API secret gets a prefix too. */
function ownerOf(id: string): string {
  const [prefix, length] = /^(\d+) /.exec(id) ?? [];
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
  return transactionEnded('the leader has changed, or does not have it any more');
}

function outOfOrder(): QuorliteError {
  return badRequest('the statements of a transaction must be sent sequentially, and only once');
}
