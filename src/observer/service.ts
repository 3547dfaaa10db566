/**
 * Which reads an observer answers itself, and what it sends to the cluster. A `session` read sees what was written
 * through this observer before.
 */
import { Credentials } from '../client/remote/credentials.ts';
import { findHashing } from '../client/remote/hashing.ts';
import { DEFAULT_REMOTE_LIMITS } from '../client/remote/limits.ts';
import { isVolatile } from '../modules/cache/operations.ts';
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
import { ModuleReads } from '../node/reads/module-reads.ts';
import { ReadGate } from '../node/reads/read-gate.ts';
import { threadsOf } from '../node/reads/threads-of.ts';
import { Watchers } from '../node/watchers.ts';
import type { TimerHandle } from '../platform/contract.ts';
import type { LogIndex } from '../wire/entry.ts';
import { QuorliteError } from '../wire/error.ts';
import type { CommandOutcome } from '../wire/result.ts';
import { ClusterWay } from './cluster.ts';
import type { ObserverOptions, ObserverService, ObserverState } from './contract.ts';
import { Freshness } from './freshness.ts';
import { ASK_MS, FEED_LIMITS, SHUTDOWN_MS } from './limits.ts';
import { whenAsNew } from './linearizable.ts';
import { observerMetrics } from './metrics.ts';
import { Observer, type ObserverHost } from './observer.ts';
import { observerStatus } from './status.ts';
import { whenHere } from './when-here.ts';

/** What the read gate takes the length of its steps from: an observer has no elections. */
const ELECTION_MS = 1_000;
/** How often deadlines are looked at while something waits. */
const TICK_MS = 100;

/**
 * Opens what is kept and starts to follow the cluster. Throws `CONFIG_INVALID`, `STORAGE_FAILED`.
 *
 * @example
 * const observer = openObserver({ urls, token, platform, runtime, engine, storage, limits, logger, checkpoint, wakeMs: 0 });
 */
export function openObserver(options: ObserverOptions): ObserverService {
  return new Service(options);
}

class Service implements ObserverService, ObserverHost {
  readonly id = 0;
  readonly url = '';
  readonly credentials: ObserverHost['credentials'];
  readonly limits: ObserverHost['limits'];
  readonly #options: ObserverOptions;
  readonly #observer: Observer;
  readonly #gate: ReadGate;
  readonly #moduleReads: ModuleReads;
  readonly #freshness: Freshness;
  readonly #listeners: AppliedListeners;
  readonly #watchers = new Watchers();
  #cluster: ClusterWay;
  /** The newest index that whoever uses this observer has seen. */
  #seen: LogIndex = 0;
  #failure: QuorliteError | null = null;
  #ending: ((error: Error | null) => void)[] | null = null;
  #ended = false;
  #ticker: TimerHandle | null = null;
  #askedAt = 0;

  constructor(options: ObserverOptions) {
    this.#options = options;
    const { platform, limits, token, runtime, wakeMs } = options;
    this.credentials =
      token === null ? null : new Credentials(token, runtime.findHashing ?? findHashing);
    this.limits = wakeMs > 0 ? { ...FEED_LIMITS, idleMs: Math.max(30_000, wakeMs) } : FEED_LIMITS;
    this.#observer = new Observer(options, this);
    const observer = this.#observer;
    const now = (): number => platform.clock.monotonicMs();
    this.#gate = new ReadGate({
      limits,
      electionMs: ELECTION_MS,
      applyWaiters: observer.waiters,
      threads: threadsOf(options),
      stateMachine: () => observer.machine,
      now,
      wake: () => {},
      soon: (run) => platform.timers.soon(run),
      lagMs: () => observer.lag.lagMs(now()),
      history: () => observer.history(),
    });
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
    this.#listeners = new AppliedListeners(options, this.#watchers, () => observer.machine);
    this.#cluster = this.#openCluster();
    observer.feeders.connect();
    if (wakeMs === 0) this.#tickSoon();
  }

  #openCluster(): ClusterWay {
    const { urls, runtime } = this.#options;
    return new ClusterWay({
      urls,
      follow: true,
      agent: 'quorlite observer',
      runtime,
      limits: DEFAULT_REMOTE_LIMITS,
      credentials: this.credentials,
    });
  }

  get replica(): number {
    return this.#observer.keeper.identity.replica;
  }

  /** Deadlines of reads, and while awake the question how far the cluster is. */
  #tickSoon(): void {
    if (this.#ticker !== null || this.#ended) return;
    this.#ticker = this.#options.platform.timers.after(TICK_MS, () => {
      this.#ticker = null;
      this.#gate.expire(true);
      const awake = this.#options.wakeMs === 0;
      const now = this.#options.platform.clock.monotonicMs();
      if (awake && now - this.#askedAt >= ASK_MS) {
        this.#askedAt = now;
        this.#observer.feeders.ask();
      }
      if (awake || this.#gate.pending > 0 || this.#gate.streams.size > 0) this.#tickSoon();
    });
  }

  // What the core tells.

  changed(): void {
    this.#freshness.changed();
    this.#watchers.changed();
  }

  replacing(): void {
    this.#gate.stateReplaced();
  }

  startedOver(): void {
    this.#seen = 0;
    void this.#cluster.close();
    this.#cluster = this.#openCluster();
  }

  position(position: Parameters<ObserverHost['position']>[0]): void {
    this.#freshness.position(position);
    this.#watchers.changed();
  }

  failed(error: Error): void {
    const message = `this observer has stopped: ${error.message}`;
    this.#failure = new QuorliteError('STORAGE_FAILED', message, {
      outcome: 'unknown',
      cause: error,
    });
    this.#gate.close(this.#failure);
    this.#freshness.close();
    this.#watchers.changed();
  }

  // Writes.

  write(request: WriteRequest, done: (outcome: CommandOutcome) => void): () => void {
    return this.#cluster.write(request, (outcome) => {
      this.#saw(outcome.index);
      if (outcome.ok) this.#observer.wrote(outcome.index);
      if (this.#options.wakeMs > 0) done(outcome);
      else whenHere(this.#observer, outcome.index, request.timeoutMs, () => done(outcome));
    });
  }

  #saw(index: LogIndex): void {
    if (index > this.#seen) this.#seen = index;
  }

  // Reads.

  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    // Volatile caches are in no log that an observer follows.
    const isElsewhere = request.call && isVolatile(request.sql);
    if (isElsewhere || request.consistency === 'linearizable') {
      return this.#cluster.query(request, (error, result) => {
        if (result) this.#saw(result.index);
        done(error, result);
      });
    }
    return this.#locally(request, done, (ready) =>
      ready.call ? this.#moduleReads.run(ready, done) : this.#gate.query(ready, done),
    );
  }

  whenFresh(request: FreshRequest, done: (error: QuorliteError | null) => void): () => void {
    if (request.consistency === 'linearizable') return whenAsNew(this, request, done);
    const pass: Callback<never> = (error) => done(error);
    return this.#locally(request, pass, (ready) => this.#gate.whenFresh(ready, done));
  }

  stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    if (request.consistency === 'linearizable') return this.#cluster.stream(request, done);
    return this.#locally(request, done, (ready) => this.#gate.stream(ready, done));
  }

  /** Runs a local read when what is here is fresh enough for it, or can be made so in time. */
  #locally<T, R extends FreshRequest>(
    request: R,
    done: Callback<T>,
    run: (request: R) => () => void,
  ): () => void {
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

  tablesRead(sql: string): readonly string[] {
    return this.#observer.machine.tablesRead(sql);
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

  // The cluster, and itself.

  ready(timeoutMs: number, done: (error: QuorliteError | null) => void): () => void {
    return this.#watchers.untilLate<QuorliteError | null>(
      () => this.#failure ?? (this.readiness().ok ? null : undefined),
      {
        timers: this.#options.platform.timers,
        ms: timeoutMs,
        late: () => {
          const cause = this.#observer.feeders.lastError ?? undefined;
          const reasons = this.readiness().reasons.join('; ');
          return new QuorliteError('NO_QUORUM', reasons, { cause, hint: cause?.hint });
        },
      },
      done,
    );
  }

  status(): ClusterStatus {
    return observerStatus(this.#observer);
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

  checkpoint(done: Callback<{ index: LogIndex; bytes: number }>): void {
    const { index } = this.#observer.machine.applied;
    this.#observer.checkpoint((error) => {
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
    const { problem } = this.#observer.keeper;
    const reasons = [waiting, problem].filter((reason) => reason !== '');
    return { ok: waiting === '', reasons };
  }

  metrics(): readonly Metric[] {
    const { machine, counters, lag, feeders } = this.#observer;
    const lagMs = lag.lagMs(this.#options.platform.clock.monotonicMs());
    return observerMetrics({ machine, counters, lagMs, fed: feeders.current !== null });
  }

  observing(): ObserverState {
    const { feeders, machine, counters } = this.#observer;
    return {
      history: this.#observer.history(),
      index: machine.applied.index,
      feeder: feeders.current,
      waiting: this.#failure?.message ?? this.#observer.waiting(),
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
    let left = 2;
    const part = (): void => {
      if (--left === 0) finish();
    };
    const timer = timers.after(SHUTDOWN_MS, () => finish());
    const finish = (): void => {
      if (this.#ended) return;
      timers.cancel(timer);
      this.#close();
    };
    void this.#cluster.close().then(part);
    if (this.#failure) part();
    else this.#observer.checkpoint(part);
  }

  /** A checkpoint that is still being written keeps the state open until it is. */
  #close(): void {
    this.#ended = true;
    if (this.#ticker !== null) this.#options.platform.timers.cancel(this.#ticker);
    const error = new QuorliteError('SHUTTING_DOWN', 'this observer is shutting down');
    this.#failure ??= error;
    this.#observer.stop();
    this.#gate.close(error);
    this.#freshness.close();
    this.#observer.keeper.stop();
    this.#observer.keeper.whenIdle(() => {
      this.#observer.machine.close();
      const ending = this.#ending ?? [];
      this.#ending = null;
      for (const each of ending) each(null);
    });
  }
}
