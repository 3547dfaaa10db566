/**
 * The `NodeService` of an observer. It serves reads locally where their consistency level allows,
 * and forwards the rest to the cluster. A `session` read sees earlier writes through this observer.
 */

import { LocalError } from '../client/local-error.ts';
import { DEFAULT_REMOTE_LIMITS } from '../client/remote/limits.ts';
import type {
  AdminRequest,
  AppliedChange,
  Callback,
  ClusterStatus,
  ClusterSummary,
  FreshRequest,
  Health,
  Metric,
  NodeService,
  QueryRequest,
  QueryResult,
  QueryStream,
  WriteRequest,
} from '../node/contract.ts';
import { AppliedListeners } from '../node/observers/applied-listeners.ts';
import { mayReadTimeZone } from '../node/reads/local-time.ts';
import { ModuleReads } from '../node/reads/module-reads.ts';
import { openThreadPool } from '../node/reads/open-thread-pool.ts';
import { ReadGate } from '../node/reads/read-gate.ts';
import {
  cancelFailure,
  LocalStatements,
  merged,
  runningReads,
} from '../node/running-statements.ts';
import type { StatementList, StatementsRequest } from '../node/statements-contract.ts';
import { Watchers } from '../node/watchers.ts';
import type { TimerHandle } from '../platform/contract.ts';
import { withHistory } from '../state-machine/history/guards.ts';
import { deadlineOf, hardLimitMs } from '../util/deadline.ts';
import { QuorliteError } from '../util/error.ts';
import { type DatabaseId, MAIN, MAIN_ID } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';
import { isVolatile } from '../wire/modules/cache.ts';
import { LIST } from '../wire/modules/databases.ts';
import { isAdminRead } from '../wire/modules/operations.ts';
import { STEP_CODE } from '../wire/operation.ts';
import type { CommandOutcome } from '../wire/result.ts';
import { ClusterClient } from './cluster-client.ts';
import type {
  ObserverFollower,
  ObserverInside,
  ObserverOptions,
  ObserverService,
  ObserverState,
} from './contract.ts';
import { isMoving, isSlow } from './download.ts';
import { Freshness } from './freshness.ts';
import { ASK_MS, FEED_LIMITS, SHUTDOWN_MS } from './limits.ts';
import { loginCredentials } from './login.ts';
import { Observer, type ObserverDeps } from './observer.ts';
import { whenAppliedLocally } from './own-writes.ts';
import { observerMetrics, observerStatus } from './reports.ts';
import { readWithNewestSchema, type SchemaCheck, schemaCheckOf } from './schema-check.ts';

/** An observer has no elections, but the read gate derives its intervals from this value. */
const ELECTION_MS = 1_000;
const TICK_MS = 100;
/** A `session` read that has waited this long for its index is also sent to the cluster. */
const DETOUR_MS = 500;

/**
 * Opens the stored state and follows the cluster. Throws `CONFIG_INVALID` or `STORAGE_FAILED`.
 *
 * @example
 * const observer = openObserver({ urls, token, platform, runtime, engine, storage, limits, logger, checkpoint, wakeMs: 0 });
 */
export function openObserver(options: ObserverOptions): ObserverService {
  return new Service(options);
}

class Service implements ObserverService, ObserverDeps {
  readonly id = 0;
  readonly url = '';
  readonly databaseName: string;
  readonly credentials: ObserverDeps['credentials'];
  readonly limits: ObserverDeps['limits'];
  readonly #options: ObserverOptions;
  readonly #observer: Observer;
  readonly #gate: ReadGate;
  readonly #statements: LocalStatements;
  readonly #moduleReads: ModuleReads;
  readonly #freshness: Freshness;
  readonly #checkSchema: SchemaCheck;
  readonly #listeners: AppliedListeners;
  readonly #watchers = new Watchers();
  /** Unlike `#watchers`, not notified of gaps or of the connection. */
  readonly #dataWatchers = new Watchers();
  #cluster: ClusterClient;
  /** The highest index that any client of this observer has seen. */
  #seen: LogIndex = 0;
  #failure: QuorliteError | null = null;
  #ending: ((error: Error | null) => void)[] | null = null;
  #ended = false;
  #ticker: TimerHandle | null = null;
  #askedAt = 0;
  #follower: ObserverFollower | undefined;

  constructor(options: ObserverOptions) {
    this.#options = options;
    const { platform, limits, wakeMs } = options;
    this.credentials = loginCredentials(options);
    this.limits = wakeMs > 0 ? { ...FEED_LIMITS, idleMs: Math.max(30_000, wakeMs) } : FEED_LIMITS;
    this.#observer = new Observer(options, this);
    const observer = this.#observer;
    this.databaseName = observer.store.databaseName ?? MAIN;
    const now = (): number => platform.clock.monotonicMs();
    this.#gate = new ReadGate({
      limits,
      electionMs: ELECTION_MS,
      applyWaiters: observer.waiters,
      threads: openThreadPool(options, () => observer.machine.engine),
      stateMachine: () => observer.machine,
      now,
      wake: () => {},
      soon: (run) => platform.timers.soon(run),
      lagMs: () => observer.lag.lagMs(now()),
      history: () => observer.history(),
      isStalled: () => observer.applier.isStalled || observer.isDownloading,
      // The entries may also be held up at the feeder, which sends only what it has applied.
      elsewhere: (waitedMs) => {
        const isDue =
          observer.applier.isStalled || waitedMs >= DETOUR_MS + observer.feeders.link.rttMs;
        return isDue && observer.feeders.current !== null ? this.#cluster : null;
      },
    });
    this.#statements = new LocalStatements(this.id, platform, () => runningReads(this.#gate));
    this.#moduleReads = new ModuleReads({
      gate: this.#gate,
      watchers: this.#watchers,
      platform,
      stateMachine: () => observer.machine,
    });
    this.#freshness = new Freshness({
      observer,
      timers: platform.timers,
      sleeps: wakeMs > 0,
      now,
    });
    this.#checkSchema = schemaCheckOf({
      download: observer.download,
      whenCurrent: (done) => this.#freshness.whenCurrent(done),
      isOffline: () => observer.feeders.isOffline,
      waiting: () => observer.waiting(),
    });
    this.#listeners = new AppliedListeners(options, this.#dataWatchers, () => observer.machine);
    this.#cluster = this.#openCluster();
    observer.feeders.connect();
    if (wakeMs === 0) this.#tickSoon();
  }

  #openCluster(): ClusterClient {
    const { urls, runtime } = this.#options;
    return new ClusterClient({
      urls,
      follow: true,
      agent: 'quorlite observer',
      runtime,
      limits: DEFAULT_REMOTE_LIMITS,
      credentials: this.credentials,
    });
  }

  get internals(): ObserverInside {
    const observer = this.#observer;
    const client = this.#cluster;
    const { feeders, store } = observer;
    return {
      get machine() {
        return observer.machine;
      },
      get hasData() {
        return observer.hasData;
      },
      get isVerified() {
        return observer.isVerified;
      },
      get cluster() {
        return observer.origin();
      },
      get changedIndex() {
        return observer.changedIndex;
      },
      get storedIndex() {
        return observer.stored.applied;
      },
      get user() {
        return feeders.current === null ? null : feeders.user;
      },
      get connectionError() {
        return feeders.lastError;
      },
      get uploadProblem() {
        return client.uploadProblem;
      },
      get sendLink() {
        return client.link;
      },
      login: observer.login,
      boot: `${store.identity.replica}.${store.identity.boot}`,
      transfer: () => this.#transfer(),
      threads: this.#gate.threads,
      checkSchema: this.#checkSchema,
      whenFresh: (request, done) => this.whenFresh(request, done),
      send: (request, done) =>
        this.#cluster.write(request, (outcome) => {
          this.#saw(outcome.index);
          done(outcome);
        }),
      store: (index, done) => observer.storeThrough(index, done),
      fail: (error) => observer.failed(error),
      follow: (follower) => {
        this.#follower = follower;
        this.#watchers.watch(() => follower.changed());
      },
    };
  }

  #transfer(): ReturnType<ObserverInside['transfer']> {
    const { download, feeders } = this.#observer;
    return {
      downloadProgress: download.progress,
      slowLink: feeders.current !== null && (isSlow(feeders.link) || isSlow(this.#cluster.link)),
    };
  }

  get replica(): number {
    return this.#observer.store.identity.replica;
  }

  /** Expires reads and, unless hibernating, polls the cluster's position. */
  #tickSoon(): void {
    if (this.#ticker !== null || this.#ended) return;
    this.#ticker = this.#options.platform.timers.after(TICK_MS, () => {
      this.#ticker = null;
      this.#gate.expire(true);
      this.#follower?.tick();
      this.#observer.considerErasure();
      const awake = this.#options.wakeMs === 0;
      const now = this.#options.platform.clock.monotonicMs();
      if (awake && now - this.#askedAt >= ASK_MS) {
        this.#askedAt = now;
        this.#observer.feeders.ask();
      }
      this.#observer.askForGap();
      if (awake || this.#gate.pending > 0 || this.#gate.streams.size > 0) this.#tickSoon();
    });
  }

  storedUser(): string | undefined {
    return this.#follower?.storedUser;
  }

  // Events from the replication core.

  changed(): void {
    this.#freshness.changed();
    this.#watchers.changed();
  }

  dataChanged(): void {
    this.#dataWatchers.changed();
  }

  replacing(): void {
    this.#gate.stateReplaced();
    this.#follower?.replacing();
  }

  clusterChanged(): void {
    this.#seen = 0;
    this.#gate.forgetSeen();
    void this.#cluster.close();
    this.#cluster = this.#openCluster();
  }

  position(position: Parameters<ObserverDeps['position']>[0]): void {
    this.#freshness.position(position);
    this.#watchers.changed();
  }

  failed(error: Error): void {
    const message = `this observer has stopped: ${error.message}`;
    this.#failure = new QuorliteError('STORAGE_FAILED', message, {
      outcome: 'unknown',
      cause: error,
    });
    this.#follower?.stop(this.#failure);
    this.#gate.close(this.#failure);
    this.#freshness.close();
    this.#watchers.changed();
  }

  /** The followed database is the local state machine's `main`. */
  findDatabase(name: string, _wait: unknown, done: Callback<DatabaseId>): () => void {
    if (name === this.databaseName) done(null, MAIN_ID);
    else done(notFollowed(name), null);
    return () => {};
  }

  // Writes.

  write(request: WriteRequest, done: (outcome: CommandOutcome) => void): () => void {
    // A step is not logged: its index only orders later `session` reads.
    const isStep = request.code === STEP_CODE;
    const deadline = this.#now + hardLimitMs(request);
    return this.#cluster.write(request, (outcome) => {
      this.#saw(outcome.index);
      if (outcome.ok && !isStep) this.#observer.wrote(outcome.index);
      if (isStep || this.#options.wakeMs > 0) done(outcome);
      else
        whenAppliedLocally(this.#observer, outcome.index, Math.max(0, deadline - this.#now), () =>
          done(outcome),
        );
    });
  }

  get #now(): number {
    return this.#options.platform.clock.monotonicMs();
  }

  #saw(index: LogIndex): void {
    if (index > this.#seen) this.#seen = index;
  }

  // Reads.

  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    // Volatile caches, the catalog, tokens and webhooks are not in the log that an observer follows.
    const { call, sql } = request;
    const isElsewhere = call && (isVolatile(sql) || sql === LIST.name || isAdminRead(sql));
    if (isElsewhere || request.consistency === 'linearizable') {
      if (this.#mustRunHere(request))
        return this.#afterCatchUp(request, done, (local) => this.query(local, done));
      return this.#cluster.query(request, (error, result) => {
        if (result) this.#saw(result.index);
        done(error, result);
      });
    }
    return this.#read(request, done, (ready, finish) =>
      ready.call ? this.#moduleReads.run(ready, finish) : this.#gate.query(ready, finish),
    );
  }

  whenFresh(request: FreshRequest, done: (error: QuorliteError | null) => void): () => void {
    if (request.consistency === 'linearizable') return whenLinearizable(this, request, done);
    const pass: Callback<never> = (error) => done(error);
    return this.#locally(request, pass, (ready) => this.#gate.whenFresh(ready, done));
  }

  stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    if (request.consistency !== 'linearizable')
      return this.#read(request, done, (ready, finish) => this.#gate.stream(ready, finish));
    if (!this.#mustRunHere(request)) return this.#cluster.stream(request, done);
    return this.#afterCatchUp(request, done, (local) => this.stream(local, done));
  }

  /** The cluster has neither this observer's functions nor its time zone. */
  #mustRunHere(request: QueryRequest): boolean {
    const { machine } = this.#observer;
    if (mayReadTimeZone(request, machine.schema)) return true;
    return !request.call && machine.callsLocalFunction?.(request.sql) === true;
  }

  /** Runs a linearizable read here. */
  #afterCatchUp<T>(
    request: QueryRequest,
    done: Callback<T>,
    run: (request: QueryRequest) => () => void,
  ): () => void {
    let stop: () => void = () => {};
    const { consistency, minIndex, history, owner } = request;
    const fresh = { consistency, minIndex, history, owner, ...deadlineOf(request) };
    const leave = this.whenFresh(fresh, (error) => {
      if (error) done(error, null);
      else stop = run({ ...request, consistency: 'stale' });
    });
    return () => {
      leave();
      stop();
    };
  }

  #read<T>(
    request: QueryRequest,
    done: Callback<T>,
    run: (request: QueryRequest, done: Callback<T>) => () => void,
  ): () => void {
    return readWithNewestSchema(this.#checkSchema, request, done, (finish) =>
      this.#locally(request, finish, (ready) => run(ready, finish)),
    );
  }

  /** Runs a read locally once the data is fresh enough. */
  #locally<T, R extends FreshRequest>(
    request: R,
    done: Callback<T>,
    run: (request: R) => () => void,
  ): () => void {
    // An earlier read may have found a corrupt page, and there may be no entry that would report it.
    const { failure } = this.#observer.machine;
    if (failure && !this.#failure) this.#observer.failed(failure);
    if (this.#failure) {
      done(this.#failure, null);
      return () => {};
    }
    this.#tickSoon();
    let stop: () => void = () => {};
    const leave = this.#freshness.reach(request, this.#seen, (error, ready) => {
      if (error || ready === null) done(error, null);
      else stop = run(ready);
    });
    return () => {
      leave();
      stop();
    };
  }

  tablesRead(sql: string, _?: number, known?: readonly string[]): readonly string[] {
    const { machine } = this.#observer;
    return withHistory(known ?? machine.tablesRead(sql), machine, this.#observer.history());
  }

  openExport(): ReturnType<NodeService['openExport']> {
    return this.#observer.machine.openExport();
  }

  databaseHash(): { readonly index: number; readonly hash: string } {
    const { machine } = this.#observer;
    return { index: machine.applied.index, hash: machine.databaseHash() };
  }

  settings(): { readonly [name: string]: number } {
    return this.#observer.machine.settings();
  }

  // Status, administration and lifecycle.

  ready(
    timeoutMs: number,
    done: (error: QuorliteError | null) => void,
    restarts?: boolean,
  ): () => void {
    const maxMs = restarts ? Infinity : timeoutMs;
    const stopTimer = this.#observer.download.timeout(
      () => timeoutMs,
      maxMs,
      () => {
        leave();
        done(this.#notReady());
      },
    );
    const leave = this.#watchers.until(
      () => this.#failure ?? (this.readiness().ok ? null : undefined),
      (error) => {
        stopTimer();
        done(error);
      },
    );
    return () => {
      leave();
      stopTimer();
    };
  }

  #notReady(): QuorliteError {
    const cause = this.#observer.feeders.lastError ?? undefined;
    if (cause instanceof LocalError || cause?.code === 'MOVED') return cause;
    const reasons = this.readiness().reasons.join('; ');
    if (!this.#observer.isDownloading)
      return new QuorliteError('NO_QUORUM', reasons, { cause, hint: cause?.hint });
    return new QuorliteError('TIMEOUT', `this observer is still downloading: ${reasons}`, {
      outcome: 'not-applied',
      hint: 'omit timeoutMs to wait for as long as the download progresses',
    });
  }

  /** Transfers count too, so that they restart the default timeouts of this observer's clients, such as browser tabs. */
  hasLongWrite(): boolean {
    return (
      this.#awaitsLongWrite ||
      this.#observer.isDownloading ||
      isMoving(this.#cluster.link, this.#now)
    );
  }

  get #awaitsLongWrite(): boolean {
    return this.#cluster.hasLongWrite || this.#observer.applier.isStalled;
  }

  status(): ClusterStatus {
    return { ...observerStatus(this.#observer), ...(this.#awaitsLongWrite && { longWrite: true }) };
  }

  summary(): ClusterSummary {
    const { members } = this.#observer;
    return { clusterId: this.#observer.history(), leader: members?.leader || null };
  }

  admin(request: AdminRequest, timeoutMs: number, done: Callback<ClusterStatus>): void {
    this.#cluster.call('admin', request, timeoutMs, (error, status) =>
      done(error, status as ClusterStatus | null),
    );
  }

  /** Adds its own reads, which no member knows of, to the cluster's list. */
  statements(
    { cancel }: StatementsRequest,
    timeoutMs: number,
    done: Callback<StatementList>,
  ): void {
    if (cancel?.startsWith(`${this.id}-`)) {
      const own = this.#statements.handle({ cancel });
      const failure = cancelFailure(cancel, own);
      done(failure, failure ? null : own);
      return;
    }
    this.#cluster.call(
      'statements',
      cancel === undefined ? {} : { cancel },
      timeoutMs,
      (error, value) => {
        const list = value as StatementList | null;
        done(
          error,
          list && cancel === undefined ? merged([list, this.#statements.handle({})]) : list,
        );
      },
    );
  }

  checkpoint(done: Callback<{ index: LogIndex; bytes: number }>): void {
    const { index } = this.#observer.machine.applied;
    this.#observer.checkpointLatest((error) => {
      if (error) done(error, null);
      else done(null, { index, bytes: this.#options.storage.snapshots.bytes });
    });
  }

  live(): Health {
    const reasons = this.#failure ? [this.#failure.message] : [];
    return { ok: reasons.length === 0, reasons };
  }

  readiness(): Health {
    if (this.#failure) return { ok: false, reasons: [this.#failure.message] };
    const waiting = this.#observer.waiting();
    const { problem } = this.#observer.store;
    const reasons = [waiting, problem].filter((reason) => reason !== '');
    return { ok: waiting === '', reasons };
  }

  metrics(): readonly Metric[] {
    const { machine, counters, lag, feeders, keyChange } = this.#observer;
    const lagMs = lag.lagMs(this.#options.platform.clock.monotonicMs());
    return observerMetrics({ machine, counters, lagMs, keyChange, fed: feeders.current !== null });
  }

  observing(): ObserverState {
    const { feeders, machine, counters } = this.#observer;
    return {
      history: this.#observer.history(),
      index: machine.applied.index,
      feeder: feeders.current,
      waiting: this.#failure?.message ?? this.#observer.waiting(),
      ...this.#transfer(),
      counters: { ...counters },
    };
  }

  onApplied(
    listener: (change: AppliedChange) => void,
    tables: readonly string[] | null,
  ): () => void {
    return this.#listeners.add(listener, tables);
  }

  wake(): void {
    this.#observer.feeders.wake();
  }

  whenFailed(run: (error: QuorliteError) => void): () => void {
    return this.#watchers.until(() => this.#failure ?? undefined, run);
  }

  shutdown(done: (error: Error | null) => void): void {
    this.#listeners.close();
    this.#moduleReads.close();
    if (this.#ended) {
      done(null);
      return;
    }
    if (this.#ending !== null) {
      this.#ending.push(done);
      return;
    }
    this.#ending = [done];
    const { timers } = this.#options.platform;
    let left = this.#follower ? 3 : 2;
    const part = (): void => {
      if (--left === 0) finish();
    };
    const timer = timers.after(SHUTDOWN_MS, () => finish());
    const finish = (): void => {
      if (this.#ended) return;
      timers.cancel(timer);
      this.#close();
    };
    this.#follower?.stop(shuttingDown());
    this.#follower?.close(part);
    void this.#cluster.close().then(part);
    if (this.#failure) part();
    else this.#observer.checkpointLatest(part);
  }

  /** The state machine is closed only after a running checkpoint has finished. */
  #close(): void {
    this.#ended = true;
    if (this.#ticker !== null) this.#options.platform.timers.cancel(this.#ticker);
    const error = shuttingDown();
    this.#failure ??= error;
    this.#observer.stop();
    this.#gate.close(error);
    this.#freshness.close();
    this.#observer.store.stop();
    this.#observer.store.whenIdle(() => {
      this.#observer.machine.close();
      const ending = this.#ending ?? [];
      this.#ending = null;
      for (const each of ending) each(null);
    });
  }
}

function notFollowed(name: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `this observer does not follow the database ${JSON.stringify(name)}`,
    {
      hint: 'connect to a cluster member, or start another observer whose URLs end in /databases/NAME',
    },
  );
}

function shuttingDown(): QuorliteError {
  return new QuorliteError('SHUTTING_DOWN', 'this observer is shutting down');
}

/**
 * Gets the cluster's read index with a linearizable query, and calls `done` once that index is
 * applied locally. Returns a cancel function.
 */
function whenLinearizable(
  service: Pick<NodeService, 'query' | 'whenFresh'>,
  request: FreshRequest,
  done: (error: QuorliteError | null) => void,
): () => void {
  let stop: () => void = () => {};
  const cancelQuery = service.query({ ...request, sql: 'SELECT 1' }, (error, result) => {
    if (result === null) {
      done(error);
      return;
    }
    const local = { ...request, consistency: 'session', minIndex: result.index } as const;
    stop = service.whenFresh(local, done);
  });
  return () => {
    cancelQuery();
    stop();
  };
}
