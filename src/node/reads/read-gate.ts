/**
 * The read path of a node: holds each read until its consistency level is met, then runs it.
 *
 * 1. `whenFresh` admits a `stale` read immediately, and a `session` or `maxLagMs` read when enough of the log is applied.
 * 2. A linearizable read first needs a read index. A read lease provides it immediately (rule Q1). Otherwise `flush`
 *    requests one quorum round for all reads that wait, and `granted` receives its result (rules L1 to L4, L7).
 * 3. `#run` executes the query inline. A query that exceeds one time slice restarts as a long read.
 *
 * On a sole voter, a query that closely follows a round can skip steps 1 and 2 (rule L8).
 *
 * A SQL read of any consistency level also waits while its database is blocked for a check of its indexes.
 *
 * A read that would wait for a long entry to be applied is also sent to the leader, and the first result counts.
 */

import type { Raft, ReadGrant } from '../../raft/contract.ts';
import type { ReadRequest } from '../../state-machine/contract.ts';
import { indexCheckError, isIndexCheckError } from '../../state-machine/index-check-error.ts';
import type { DatabaseRecord } from '../../state-machine/modules/databases.ts';
import { ThreadRequired } from '../../state-machine/reads/prepare.ts';
import { restartMs } from '../../util/deadline.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { Shares } from '../../util/shares.ts';
import { refuseLoneSurrogates, SQL_TEXT } from '../../wire/bytes.ts';
import { type DatabaseId, isDatabaseDeleted, MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { toSqlParams } from '../../wire/value.ts';
import type {
  Callback,
  FreshRequest,
  QueryRequest,
  QueryResult,
  QueryStream,
} from '../contract.ts';
import { overloaded } from '../overloaded.ts';
import { ADMIN, type Payer, SharedPool } from '../pools.ts';
import { cannotServe, mayHandBack, type Outage } from '../replica/outage.ts';
import { slowLinkTimeout } from '../writes/write-errors.ts';
import { shareOfRead } from './fairness.ts';
import { InlineReads } from './inline-reads.ts';
import { mayReadTimeZone } from './local-time.ts';
import { LongReads } from './long-reads.ts';
import {
  isLocal,
  type LongReadDeps,
  namedMachine,
  type ReadDeps,
  type RunningRead,
  threadsFor,
} from './read-deps.ts';
import type { ReadSlots } from './read-slots.ts';
import { ReadStreams } from './read-streams.ts';
import { SliceScheduler } from './slice-scheduler.ts';
import type { DueRead } from './thread-offload.ts';
import type { ThreadPool } from './thread-pool.ts';

/** An inline engine call may take at most the election timeout divided by this. */
const STEP_DIVISOR = 4;
/**
 * For this long after a round, a sole voter's queries need none. The next round then yields to the event loop, so that
 * a caller that reads in a loop does not delay sockets and timers.
 */
const BURST_MS = 0.5;

/** How to run a read on another node. */
interface Detour {
  readonly method: 'query' | 'stream';
  readonly request: QueryRequest;
  readonly done: Callback<never>;
}

/** A read that is not yet admitted. As a `Payer`, it names the shares that it counts against. */
interface Waiting extends Payer {
  /** The database that it reads; undefined for `main`. */
  readonly record: DatabaseRecord | undefined;
  /** The database for whose release it waits, if that is held. */
  readonly runsSqlIn: DatabaseId | undefined;
  /** It waits for nothing else. */
  awaitsIndexCheck: boolean;
  /** Its read index may leave out the entries of other databases. */
  readonly skipsOtherDatabases: boolean;
  /** See `FreshRequest`. */
  readonly readsNothing: boolean;
  readonly since: number;
  deadline: number;
  /** The timeout that restarts while a long entry is applied or transferred, or 0. */
  readonly restartMs: number;
  /** See `Deadline`. */
  readonly failover: boolean;
  readonly detour: Detour | undefined;
  /** Cancels the read on the other node; null if it does not run there. */
  recall: (() => void) | null;
  /** The read must see at least this index, at any consistency level. */
  readonly minIndex: LogIndex;
  readonly maxLagMs: number;
  /** It has its read index from a read lease, and is in no round. */
  isLeased: boolean;
  /** Called with null when the read is admitted, or with an error. Null once called. */
  pass: ((error: QuorliteError | null) => void) | null;
  /** Removes it from `applyWaiters`; null if it is not there. */
  withdraw: (() => void) | null;
}

function nothing(): void {}

/** The error of a read that timed out. */
export function readTimeout(leaderKnown: boolean, slowLink: string = ''): QuorliteError {
  if (slowLink !== '') return slowLinkTimeout('read', slowLink, 'not-applied');
  return leaderKnown
    ? new QuorliteError('TIMEOUT', 'the read timed out')
    : new QuorliteError('NO_QUORUM', 'no leader is known: a majority of nodes is not reachable');
}

export class ReadGate {
  /** The number of reads that have come to the gate. */
  requests = 0;
  /** Reads that wait for the next quorum round. */
  nextRound: Waiting[] = [];
  readonly #deps: ReadDeps;
  readonly #rounds = new Map<number, Waiting[]>();
  /** All reads that are not yet admitted. */
  readonly #waiting = new Set<Waiting>();
  /** The part of `#waiting` that tokens may take. */
  readonly #ofTokens: SharedPool;
  readonly #ofDatabases = new Shares();
  #nextRoundId = 1;
  /** When the oldest read of the last round arrived. */
  #burstAt = -Infinity;
  /** The highest index that a caller has seen before it was applied here. `session` reads must reach it. */
  #seen: LogIndex = 0;
  /** As of the last tick, so that ordinary reads need not check. */
  #isStalled = false;
  #closed: QuorliteError | null = null;
  readonly #inline: InlineReads;
  readonly #long: LongReads;
  readonly #scheduler: SliceScheduler;
  readonly streams: ReadStreams;
  /** Counters of live queries. */
  readonly live = { queries: 0, parked: 0, bytes: 0, runs: 0 };

  constructor(deps: ReadDeps) {
    this.#deps = deps;
    const { maxPendingReads } = deps.limits;
    this.#ofTokens = new SharedPool({
      what: 'reads that wait for a leader or a log index',
      limit: 'maxPendingReads',
      size: Math.ceil((7 / 8) * maxPendingReads),
      share: Math.ceil((5 / 8) * maxPendingReads),
    });
    const stepMs = deps.electionMs / STEP_DIVISOR;
    const sliceMs = (): number => Math.min(deps.limits.readSliceMs, stepMs);
    this.#scheduler = new SliceScheduler({ ...deps, sliceMs });
    const long: LongReadDeps = {
      ...deps,
      scheduler: this.#scheduler,
      sliceMs,
      stepMs,
      lagNow: () => this.lagNow(),
      readOf: (request) => this.#request(request, deps.limits.readDeadlineMs),
    };
    this.#inline = new InlineReads(deps);
    this.streams = new ReadStreams(long);
    this.#long = new LongReads(long, this.streams);
  }

  get deps(): ReadDeps {
    return this.#deps;
  }

  get slots(): ReadSlots {
    return this.#long.slots;
  }

  get threads(): ThreadPool | undefined {
    return this.#deps.threads;
  }

  get running(): RunningRead[] {
    return [...this.#long.running, ...this.streams.running];
  }

  get pending(): number {
    return this.#waiting.size + this.#inline.waiting;
  }

  // Entry points. Each waits at the gate, and then starts its work.

  /**
   * Runs a query to completion. Returns a cancel function, which takes effect at the gate or
   * between two slices.
   */
  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    if (this.#maySkipGate(request)) return this.#run(request, done);
    return this.#queryWhenFresh(this.#withReachableIndex(request), done);
  }

  /**
   * A D1 bookmark in a cookie can outlive its database, so its index may never arrive. No node is ahead of a sole voter,
   * so a linearizable read sees every write that the index can stand for.
   */
  #withReachableIndex(request: QueryRequest): QueryRequest {
    const { minIndex = 0, consistency, call } = request;
    const isAhead =
      minIndex > this.#deps.applyWaiters.applied && consistency === 'session' && !call;
    if (!isAhead || !this.#deps.isSoleObject?.()) return request;
    return { ...request, consistency: 'linearizable', minIndex: undefined };
  }

  #maySkipGate({ mayRunNow, minIndex, history }: QueryRequest): boolean {
    if (!mayRunNow || minIndex !== undefined || history !== undefined) return false;
    const deps = this.#deps;
    const isInBurst = deps.isIdleSoleVoter?.() === true && deps.now() - this.#burstAt < BURST_MS;
    return isInBurst && !deps.guard?.confirmInstance();
  }

  #queryWhenFresh(request: QueryRequest, done: Callback<QueryResult>): () => void {
    let stop = nothing;
    const leave = this.whenFresh(
      request,
      (error) => {
        if (error) done(error, null);
        else stop = this.#run(request, done);
      },
      'query',
      done,
    );
    return () => {
      leave();
      stop();
    };
  }

  stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    const open = (): (() => void) => this.#open(request, done);
    let stop = nothing;
    const leave = this.whenFresh(
      request,
      (error) => {
        if (error) done(error, null);
        else stop = this.#inTurn(request, open, (refusal) => done(refusal, null));
      },
      'stream',
      done,
    );
    return () => {
      leave();
      stop();
    };
  }

  /** `whenFresh` for a request with `inTurnOf`. */
  whenFreshInTurn(request: FreshRequest, pass: (error: QuorliteError | null) => void): () => void {
    const turn = { database: request.inTurnOf, timeoutMs: request.timeoutMs };
    function open(): () => void {
      pass(null);
      return nothing;
    }
    let stop = nothing;
    const leave = this.whenFresh(request, (error) => {
      if (error) pass(error);
      else stop = this.#inTurn(turn, open, pass);
    });
    return () => {
      leave();
      stop();
    };
  }

  /** Runs `job` in a later tick, as a slice of the reads of `database`. It must not throw. */
  schedule(job: () => void, database: DatabaseId): void {
    this.#scheduler.after(job, database);
  }

  // Step 1: the gate.

  /**
   * Calls `pass`, possibly synchronously, when the local state is as fresh as requested or the wait
   * has failed. If another node runs `method` first, its result goes to `done` instead. Returns a cancel function.
   */
  whenFresh(
    request: FreshRequest,
    pass: (error: QuorliteError | null) => void,
    method?: Detour['method'],
    done?: Detour['done'],
  ): () => void {
    this.requests++;
    const { consistency } = request;
    const deps = this.#deps;
    const { firstIndex = 0 } = deps;
    const isStarting = deps.applyWaiters.applied < firstIndex;
    const minIndex = Math.max(
      request.minIndex ?? 0,
      isStarting ? firstIndex : 0,
      consistency === 'session' ? this.#seen : 0,
    );
    const refusal = this.#closed ?? this.#refusal(request, minIndex);
    if (refusal) {
      pass(refusal);
      return nothing;
    }

    const { owner = ADMIN, database = MAIN_ID, call, isMaintenance } = request as QueryRequest;
    // Module reads depend on the cluster's clock, which the entries of all databases advance.
    const isSql = method !== undefined && !call;
    const runsSqlIn = isSql && !isMaintenance ? database : request.runsSqlIn;
    const awaitsIndexCheck = this.#awaitsIndexCheck(runsSqlIn);

    // Two kinds of read pass without a record: a stale one, and one under a read lease whose index is applied.
    if (consistency === 'stale' && !isStarting && !awaitsIndexCheck) {
      pass(null);
      return nothing;
    }
    const isLinearizable = consistency === 'linearizable';
    const onlyDatabase = isSql ? database : null;
    const leasedIndex = isLinearizable ? (deps.leasedIndex?.(onlyDatabase) ?? null) : null;
    const isLeased = leasedIndex !== null;
    if (
      isLeased &&
      !awaitsIndexCheck &&
      Math.max(leasedIndex, minIndex) <= deps.applyWaiters.applied
    ) {
      pass(null);
      return nothing;
    }

    // An idle sole voter is its own quorum, and has applied everything.
    const needsNoRound =
      isSql && isLinearizable && deps.isMessageDriven && deps.isIdleSoleVoter?.();
    if (needsNoRound && !awaitsIndexCheck && minIndex <= deps.applyWaiters.applied) {
      pass(null);
      return nothing;
    }

    // Any other read may have to wait, so it counts against the limits and gets a deadline.
    const share = shareOfRead(request as QueryRequest);
    const overload = this.#refuseWaiting(owner, share);
    if (overload) {
      pass(overload);
      return nothing;
    }
    const maxLagMs = typeof consistency === 'object' ? consistency.maxLagMs : Infinity;
    const isFresh = this.#refuseLag(maxLagMs) === null;
    // A quorum round establishes the lag, but only helps if it takes less than the bound.
    const maxWaitMs = isFresh
      ? Infinity
      : Math.min(maxLagMs, deps.timeouts?.requestMs ?? deps.electionMs);
    const since = deps.now();
    // A `maxLagMs` read is about this node's own state.
    const mayWaitLong = maxLagMs === Infinity;
    const mayDetour = mayWaitLong && done !== undefined && !(request as QueryRequest).staysHere;
    const waiting: Waiting = {
      owner,
      database: share,
      record: namedMachine(deps, database)?.database,
      runsSqlIn,
      awaitsIndexCheck: false,
      skipsOtherDatabases: isSql && mayWaitLong,
      readsNothing: request.readsNothing === true,
      since,
      deadline: since + Math.min(request.timeoutMs, maxWaitMs),
      restartMs: mayWaitLong ? restartMs(request) : 0,
      failover: request.failover === true && (mayWaitLong || isFresh),
      detour: mayDetour ? { method: method!, request: request as QueryRequest, done } : undefined,
      recall: null,
      minIndex,
      maxLagMs,
      isLeased,
      pass,
      withdraw: null,
    };
    this.#waiting.add(waiting);
    this.#ofDatabases.charge(share, 1);
    if (owner !== ADMIN) this.#ofTokens.charge(waiting, 1);

    // It waits for an index that is known already, or first for a quorum round that provides one.
    if (isLeased) this.#whenApplied(waiting, leasedIndex);
    else if (isLinearizable || !isFresh) this.#joinNextRound(waiting);
    else this.#whenApplied(waiting, minIndex);
    const isBehind = this.#isStalled || deps.isApplyingLong?.() || deps.isCatchingUp?.();
    if (isBehind && waiting.pass) this.#tryElsewhere(waiting, since);
    return () => this.#remove(waiting);
  }

  #awaitsIndexCheck(database: DatabaseId | undefined): boolean {
    if (database === undefined) return false;
    const machine = database ? namedMachine(this.#deps, database) : this.#deps.stateMachine();
    return machine?.awaitsIndexCheck === true;
  }

  /** Returns an error if too many reads of this database or token are waiting. */
  #refuseWaiting(owner: Payer['owner'], share: Payer['database']): QuorliteError | null {
    const fits = this.#ofDatabases.fits(share, 1, this.#deps.limits.maxPendingReads);
    if (!fits) return overloaded('too many reads are waiting on this node', 'maxPendingReads');
    if (owner === ADMIN) return null;
    return this.#ofTokens.refusal({ owner, database: share }, 1);
  }

  #joinNextRound(waiting: Waiting): void {
    waiting.isLeased = false;
    this.nextRound.push(waiting);
    this.#deps.wake();
  }

  /** Records that a caller has received a result from `index`, which may not be applied here yet. */
  saw(index: LogIndex): void {
    if (index > this.#seen) this.#seen = index;
  }

  /** An observer's cluster was replaced by one with other indexes. */
  forgetSeen(): void {
    this.#seen = 0;
  }

  /** Called when this node starts to apply a long write, so that reads need not wait for the next tick. */
  tryAllElsewhere(): void {
    const now = this.#deps.now();
    for (const waiting of [...this.#waiting]) if (waiting.pass) this.#tryElsewhere(waiting, now);
  }

  /** The read also keeps its place here, so a failure of the other node only delays it until the next tick. */
  #tryElsewhere(waiting: Waiting, now: number): void {
    const { detour, minIndex } = waiting;
    if (!detour || waiting.recall) return;
    const other = this.#deps.elsewhere?.(now - waiting.since);
    if (!other || isLocal(this.#deps, detour.request)) return;
    const machine = this.#deps.stateMachine().databases?.get(detour.request.database ?? MAIN_ID);
    if (mayReadTimeZone(detour.request, machine?.schema)) return;
    const timeoutMs = Math.max(1, Math.ceil(waiting.deadline - now));
    let isRunning = true;
    const recall = other[detour.method](
      { ...detour.request, minIndex, timeoutMs },
      (error, result) => {
        isRunning = false;
        waiting.recall = null;
        if (!waiting.pass) {
          // The read has left the gate in the meantime, so a stream has no consumer.
          if (result && 'close' in result) result.close();
          return;
        }
        const isUnavailable = error?.code === 'NOT_READY' || error?.code === 'SHUTTING_DOWN';
        if (isUnavailable || error?.retryable) return;
        // The other node got only the id. Its name may have a new database, which `#refuseReplaced` checks.
        if (error && waiting.record && isDatabaseDeleted(error)) return;
        this.#remove(waiting);
        if (result) this.saw(result.index);
        detour.done(error, result as never);
      },
    );
    if (isRunning) waiting.recall = recall;
  }

  /** Returns the error for a read that this node cannot serve, however long it waits. */
  #refusal({ consistency, history }: FreshRequest, minIndex: LogIndex): QuorliteError | null {
    const deps = this.#deps;
    const replaced = consistency !== 'stale' && deps.guard?.confirmInstance();
    if (replaced) return replaced;
    const mayWait = consistency === 'linearizable' || minIndex > 0;
    const isEmpty = !mayWait && deps.applyWaiters.applied === 0;
    const cannotCompareHistory = history !== undefined && deps.history() === '';
    // A node without data cannot serve even a stale read. The client may try another node.
    if (isEmpty || cannotCompareHistory) {
      return new QuorliteError(
        'NOT_READY',
        'this node has not received any data from its cluster yet',
      );
    }
    if (history === undefined || history === deps.history()) return null;
    return new QuorliteError(
      'CLUSTER_MISMATCH',
      `minIndex belongs to cluster ${history}, but this is cluster ${deps.history()}`,
    );
  }

  // Step 2: waiting for a read index, and for its entry.

  /** Requests one read index for all reads in `nextRound`. */
  flush(raft: Raft): void {
    const hasLeader = raft.leader !== 0 || raft.role === 'leader';
    if (this.nextRound.length === 0 || !hasLeader) return;
    const round = this.#nextRoundId++;
    this.#burstAt = this.nextRound[0]!.since;
    this.#rounds.set(round, this.nextRound);
    this.nextRound = [];
    raft.readIndex(round);
  }

  granted({ context, index: last }: ReadGrant): void {
    const round = this.#rounds.get(context);
    this.#rounds.delete(context);
    if (!round) return;
    for (const waiting of round) {
      const { record } = waiting;
      const mayLowerIndex = record !== undefined && waiting.skipsOtherDatabases;
      const index = mayLowerIndex ? (this.#deps.indexFor?.(record.id, last) ?? last) : last;
      this.#whenApplied(waiting, index);
    }
  }

  #whenApplied(waiting: Waiting, index: LogIndex): void {
    if (!waiting.pass) return;
    const { applyWaiters } = this.#deps;
    const needed = waiting.readsNothing ? 0 : Math.max(index, waiting.minIndex);
    if (needed > applyWaiters.applied) {
      waiting.withdraw?.();
      waiting.withdraw = applyWaiters.wait(needed, () => this.#whenApplied(waiting, needed));
      return;
    }
    waiting.awaitsIndexCheck = this.#awaitsIndexCheck(waiting.runsSqlIn);
    if (waiting.awaitsIndexCheck) return;
    const isFresh = this.#refuseLag(waiting.maxLagMs) === null;
    if (isFresh) this.#settle(waiting, null);
    else this.#joinNextRound(waiting);
  }

  /** Returns an error unless the lag is known to be within `maxLagMs`. */
  #refuseLag(maxLagMs: number): QuorliteError | null {
    if (maxLagMs === Infinity) return null;
    const lag = this.#deps.lagMs();
    if (lag !== null && lag <= maxLagMs) return null;
    const behind = lag === null ? 'unknown' : `up to ${Math.ceil(lag)} ms`;
    const what = `this node's lag is ${behind}, more than maxLagMs ${maxLagMs}`;
    return new QuorliteError('NOT_READY', what);
  }

  /** Admits a read, or fails it with `error`. */
  #settle(waiting: Waiting, error: QuorliteError | null): void {
    const { pass } = waiting;
    if (!pass) return;
    this.#remove(waiting);
    pass(error ?? this.#refuseReplaced(waiting));
  }

  /** Takes a read out of the gate, without notifying its caller. */
  #remove(waiting: Waiting): void {
    if (!waiting.pass) return;
    waiting.pass = null;
    waiting.withdraw?.();
    waiting.recall?.();
    this.#waiting.delete(waiting);
    if (waiting.owner !== ADMIN) this.#ofTokens.charge(waiting, -1);
    this.#ofDatabases.charge(waiting.database, -1);
  }

  /**
   * A lagging node may resolve a name to a database that was since deleted and created again. The caller must retry,
   * because its access was checked for the old one.
   */
  #refuseReplaced({ record }: Waiting): QuorliteError | null {
    const current = record && this.#deps.stateMachine().databases?.find(record.name);
    if (!current || current.database.id === record.id) return null;
    return new QuorliteError(
      'NOT_READY',
      'the database was replaced while this node caught up: retry the read',
    );
  }

  // Step 3: running an admitted read.

  #run(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const mayRunNow = this.#inline.isFree(request.client, request.database);
    if (!mayRunNow) return this.#runQueued(request, done);
    const stop = this.#tryInline(request, done);
    if (stop === null) return nothing;
    this.#inline.spent();
    return stop;
  }

  /**
   * Runs a read synchronously, and returns null. If it needs more than one slice or is too large to
   * compile here, it continues as a long read, whose cancel function is returned.
   */
  #tryInline(request: QueryRequest, done: Callback<QueryResult>): (() => void) | null {
    if (!request.database) return this.#readNow(request, done);
    return this.#inline.attempt(request.database, () => this.#readNow(request, done));
  }

  #readNow(request: QueryRequest, done: Callback<QueryResult>): (() => void) | null {
    try {
      const read = this.#request(request, this.#deps.limits.readDeadlineMs);
      const result = this.#deps.stateMachine(request.database ?? MAIN_ID).readNow(read);
      if (!result) return this.#long.run(request, done);
      const { columns, rows, index } = result;
      const isCurrent = request.mayRunNow && this.#deps.isIdleSoleVoter?.();
      done(null, { columns, rows, index, lagMs: isCurrent ? 0 : this.lagNow() });
    } catch (error) {
      if (error instanceof ThreadRequired) return this.#long.run(request, done, true);
      if (isIndexCheckError(error)) return this.#queryWhenFresh(request, done);
      done(asQuorliteError(error, 'not-applied'), null);
    }
    return null;
  }

  /** Waits for the client's turn. If other reads are still queued then, it may run in a thread. */
  #runQueued(request: QueryRequest, done: Callback<QueryResult>): () => void {
    // Threads would let the short reads of a limited database evade their pauses.
    const isLimited =
      namedMachine(this.#deps, request.database)?.database.limits.readMs !== undefined;
    // A thread does not trace pages.
    const threads = isLimited || request.onPages ? undefined : threadsFor(this.#deps, request);
    const deadline = this.#deps.now() + request.timeoutMs;
    const read: DueRead = {
      request,
      done,
      inline: (answer) => {
        const stop = this.#tryInline(request, answer);
        if (stop !== null) read.stop = stop;
        return stop === null;
      },
      inThread: (...then) => this.#long.inThread(threads!, request, deadline, ...then),
      stop: this.#inline.wait({
        client: request.client,
        database: request.database,
        deadline,
        attempt: () => {
          if (!threads?.isUsable || this.#inline.waiting === 0) return read.inline(done);
          if (threads.overflow.run(read, threads)) return true;
          // Reads that arrive in the meantime must queue too.
          this.#inline.spent();
          return false;
        },
        refuse: (error) => done(error, null),
      }),
    };
    return () => read.stop();
  }

  /** The lag to report with a result. It is an upper bound, so it is rounded up. */
  lagNow(): number | null {
    const lag = this.#deps.lagMs();
    return lag === null ? null : Math.ceil(lag);
  }

  #request(request: QueryRequest, deadlineMs: number): ReadRequest {
    const { limits } = this.#deps;
    refuseLoneSurrogates(request.sql, SQL_TEXT);
    const limited = request.isUnlimited ? undefined : namedMachine(this.#deps, request.database);
    const readMs = limited?.database.limits.readMs ?? Infinity;
    return {
      sql: request.sql,
      params: toSqlParams(request.params),
      scope: request.scope,
      timeZone: request.timeZone,
      awaitsIndexCheck: !request.isMaintenance,
      countsIn: request.isMaintenance ? undefined : (request.database ?? MAIN_ID),
      compileMode: this.#deps.threads?.isUsable ? 'inline' : 'ordinary',
      tables: request.tables,
      onPages: request.onPages,
      deadlineMs: Math.min(deadlineMs, request.deadlineMs ?? Infinity, readMs),
      maxRows: request.maxRows ?? limits.maxReadRows,
      maxBytes: request.maxBytes ?? limits.maxReadBytes,
      maxStepMs: this.#deps.electionMs / STEP_DIVISOR,
    };
  }

  /** Streams and exports open a connection, which loads the schema. Outside `main` they therefore queue like queries. */
  #inTurn(
    { client, database, timeoutMs }: Pick<QueryRequest, 'client' | 'database' | 'timeoutMs'>,
    open: () => () => void,
    refuse: (error: QuorliteError) => void,
  ): () => void {
    if (!database || this.#inline.isFree(client, database))
      return this.#inline.attempt(database, open);
    let stop = this.#inline.wait({
      client,
      database,
      deadline: this.#deps.now() + timeoutMs,
      attempt: () => {
        stop = this.#inline.attempt(database, open);
        return true;
      },
      refuse,
    });
    return () => stop();
  }

  /** Returns a function that cancels the opening. */
  #open(request: QueryRequest, done: Callback<QueryStream>): () => void {
    const { maxRows = Number.POSITIVE_INFINITY, maxBytes = Number.POSITIVE_INFINITY } = request;
    try {
      this.streams.admit(request.database);
      const read = this.#request({ ...request, maxRows, maxBytes }, Number.POSITIVE_INFINITY);
      const machine = this.#deps.stateMachine(request.database);
      // Both readers see the same state, because nothing is applied in between.
      const mayUseThread = threadsFor(this.#deps, request)?.isUsable;
      const detached = mayUseThread ? machine.detachRead!(read) : null;
      try {
        if (detached?.unchecked) throw new ThreadRequired();
        const reader = machine.openRead(read);
        const stream = this.streams.open(request, reader, read, detached);
        done(null, stream);
      } catch (error) {
        detached?.release();
        if (!(error instanceof ThreadRequired)) throw error;
        return this.streams.openInThread(request, read, done);
      }
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
    }
    return nothing;
  }

  // Leader changes, timeouts and shutdown.

  /** Raft dropped the round, so its reads join the next one. */
  dropped(context: number): void {
    const round = this.#rounds.get(context);
    this.#rounds.delete(context);
    for (const waiting of round ?? []) {
      if (waiting.pass) this.nextRound.push(waiting);
    }
  }

  leaderChanged(): void {
    for (const context of [...this.#rounds.keys()]) this.dropped(context);
  }

  /** Called on ticks. Fails the reads that have passed their deadline, and looks for a quicker route for the others. */
  expire(leaderKnown: boolean, slowLink: string = ''): void {
    this.streams.expire();
    this.#long.expire();
    const now = this.#deps.now();
    this.#isStalled = leaderKnown && this.#deps.isStalled?.() === true;
    const isExtended = this.#isStalled || slowLink !== '';
    const waitsForIndexCheck = this.#deps.waitsForIndexCheck?.() === true && leaderKnown;
    for (const waiting of this.#waiting) {
      const restarts = isExtended || (waiting.awaitsIndexCheck && waitsForIndexCheck);
      if (restarts && waiting.restartMs > 0) waiting.deadline = now + waiting.restartMs;
      if (waiting.awaitsIndexCheck) {
        this.#whenApplied(waiting, 0);
        if (waiting.awaitsIndexCheck && waiting.deadline <= now)
          this.#settle(waiting, indexCheckError());
        continue;
      }
      // The entry that it waits for may commit late or never, so a quorum round may be quicker.
      if (waiting.isLeased) this.#joinNextRound(waiting);
      if (waiting.deadline > now) {
        this.#tryElsewhere(waiting, now);
      } else {
        const error = this.#refuseLag(waiting.maxLagMs) ?? readTimeout(leaderKnown, slowLink);
        this.#settle(waiting, error);
      }
    }
    this.nextRound = this.nextRound.filter((waiting) => waiting.pass !== null);
  }

  close(error: QuorliteError): void {
    this.#closed = error;
    this.answerAll(error);
    this.#inline.refuseAll(error);
    this.#long.close(error);
    this.streams.endAll(error);
    this.#deps.threads?.close();
  }

  /** Fails the reads whose callers can use another node, unless the leader is running them. */
  handBack(outage: Outage): void {
    const now = this.#deps.now();
    for (const waiting of [...this.#waiting]) {
      const runsElsewhere = outage.canForward && waiting.recall !== null;
      if (!runsElsewhere && mayHandBack(waiting, waiting.deadline - now))
        this.#settle(waiting, cannotServe(outage));
    }
  }

  /** Fails the reads that wait for an entry to be applied here, and do not run on another node. */
  failUnapplied(error: QuorliteError): void {
    for (const waiting of [...this.#waiting]) {
      const awaitsEntry = waiting.withdraw !== null;
      const runsElsewhere = waiting.recall !== null;
      if (awaitsEntry && !runsElsewhere) this.#settle(waiting, error);
    }
  }

  /** Fails all reads that are not yet admitted. */
  answerAll(error: QuorliteError): void {
    for (const waiting of [...this.#waiting]) this.#settle(waiting, error);
    this.nextRound = [];
    this.#rounds.clear();
  }

  /** Aborts open readers before a snapshot replaces their state machine. */
  stateReplaced(): void {
    const error = new QuorliteError(
      'SNAPSHOT_TOO_OLD',
      'this node installed a snapshot during the read: retry the read',
    );
    this.#long.endRunning(error);
    this.streams.endAll(error);
  }
}
