/**
 * The replication core of an observer. It applies the feed, tracks its lag, and requests a snapshot
 * when entries are compacted or the database differs. It grants credit only for applied entries,
 * which bounds its memory. `service.ts` handles reads and writes.
 */
import { namesPrevious } from '../../wasm/load/sqlite-hash.ts';
import { PAGE_SIZE } from '../../wasm/page-store.ts';
import { Eraser } from '../node/erasure/eraser.ts';
import { LagMeter } from '../node/peers/lag.ts';
import { ApplyWaiters } from '../node/replica/apply-waiters.ts';
import { formatId } from '../node/reports/format-id.ts';
import type { Platform } from '../platform/contract.ts';
import type { Logger } from '../platform/logger.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { engineOf, needsEngine } from '../state-machine/database/engines.ts';
import { exceedsCpu, isLongEntry } from '../state-machine/settings/cpu-budget.ts';
import { asQuorliteError, QuorliteError } from '../util/error.ts';
import { type ByteReader, malformed } from '../wire/bytes.ts';
import { type DatabaseId, MAIN_ID } from '../wire/databases.ts';
import type { Entry, LogIndex } from '../wire/entry.ts';
import { originOf, parseOrigin } from '../wire/position.ts';
import type { LeaderHint } from '../wire/stream/handshake.ts';
import {
  FeedPart,
  type FeedPosition,
  type FeedSnapshot,
  type ObserveRequest,
  readEntries,
  readFeedPages,
  readFeedSection,
  readFeedSnapshot,
} from '../wire/stream/observe.ts';
import { Applier, type ApplierDeps } from './applier.ts';
import { CatchUp } from './catch-up.ts';
import { CheckpointSchedule } from './checkpoint-schedule.ts';
import { newCounters, type ObserverCounters, type ObserverOptions } from './contract.ts';
import { CreditWindow } from './credit-window.ts';
import { Download } from './download.ts';
import { Feeders, type FeedersEvents, type FeedersOptions } from './feeders.ts';
import { CUT_OFF_MS } from './limits.ts';
import { Login } from './login.ts';
import { ObserverStore } from './observer-store.ts';
import { Resync } from './resync.ts';

/** Interval at which an erasure checks whether it can take its checkpoint. */
const BUSY_POLL_MS = 50;

/** Implemented by the service that creates the observer. The interface avoids an import cycle. */
export interface ObserverDeps {
  readonly credentials: FeedersOptions['credentials'];
  readonly limits: FeedersOptions['limits'];
  /** See `ObserverFollower.storedUser`. */
  storedUser(): string | undefined;
  /** Entries were applied, or the connection to the source node was lost. */
  changed(): void;
  /** An entry of its own database was applied, or the state machine was replaced. */
  dataChanged(): void;
  /** The state machine is about to be closed and replaced. */
  replacing(): void;
  clusterChanged(): void;
  position(position: FeedPosition): void;
  failed(error: Error): void;
}

export class Observer implements FeedersEvents, ApplierDeps {
  machine: StateMachine;
  catchUp: CatchUp;
  readonly waiters: ApplyWaiters;
  /** Waiters for an index to be in a checkpoint. */
  readonly stored: ApplyWaiters;
  readonly lag: LagMeter = new LagMeter(() => this.#options.platform.clock);
  readonly store: ObserverStore;
  readonly login: Login;
  readonly feeders: Feeders;
  readonly download: Download;
  readonly counters: ObserverCounters = newCounters();
  /** The latest leader and members that the feeder reported. */
  members: LeaderHint | null = null;
  readonly #options: ObserverOptions;
  readonly #deps: ObserverDeps;
  /** Cluster id of the local data; 0 if there is none. */
  #cluster: number;
  /** The id of the local data's database in that cluster; null if there is no data. */
  #database: DatabaseId | null;
  /** The last applied index that was not in a gap. */
  changedIndex: LogIndex;
  /** See `ObserverInside.isVerified`. */
  isVerified = false;
  #hasSeenGap = false;
  readonly applier: Applier;
  /** Bytes of feed received but not yet returned as credit. */
  #pendingCredit = 0;
  #window = new CreditWindow();
  /** The feed ended while a snapshot was being installed. */
  #needsFeed = false;
  readonly #resync: Resync;
  /** The feeder's database hash at an index, to compare when that index is applied. */
  #expected: { readonly index: LogIndex; readonly hash: string } | null = null;
  readonly #eraser: Eraser;
  readonly #schedule: CheckpointSchedule;
  #cutOffSince: number | null = null;
  /** The reason why the last feeder was lost, so that it is logged once; '' while connected. */
  #lastLossReason = '';
  /** The index of the newest write through this observer. */
  #written: LogIndex = 0;
  #stopped = false;

  constructor(options: ObserverOptions, deps: ObserverDeps) {
    this.#options = options;
    this.#deps = deps;
    this.store = new ObserverStore(options);
    this.#resync = new Resync(options, this.store, {
      progressed: () => this.download.moved(),
      ended: (snapshot, error) => this.#snapshotEnded(snapshot, error),
    });
    this.machine = this.store.open();
    this.#cluster = this.machine.applied.index > 0 ? this.store.identity.cluster : 0;
    this.#database = this.#cluster === 0 ? null : this.store.database;
    this.changedIndex = this.machine.applied.index;
    this.waiters = new ApplyWaiters(this.machine.applied.index, () => this.askForGap());
    this.stored = new ApplyWaiters(this.store.index);
    this.catchUp = new CatchUp(options.platform, this.machine.applied.index > 0);
    this.#schedule = new CheckpointSchedule(options);
    this.#eraser = new Eraser({
      options,
      machine: () => this.machine,
      isStopped: () => this.#stopped,
      rewrite: (done) => this.#rewrite('base', done),
      release: (done) => this.#rewrite('delta', done),
      hasOldLog: () => false,
    });
    this.applier = new Applier(this);
    const { urls, runtime } = options;
    const { credentials, limits } = deps;
    this.login = new Login(options, this.store, credentials, () => deps.changed());
    this.feeders = new Feeders({ urls, credentials, runtime, limits, events: this });
    this.download = new Download(options.platform, {
      link: () => this.feeders.link,
      applied: () => this.machine.applied.index,
      snapshotProgress: () => this.#resync.progress,
    });
  }

  get keyChange(): Eraser['keyChange'] {
    return this.#eraser.keyChange;
  }

  /** See `ObserverInside.hasData`. */
  get hasData(): boolean {
    return this.catchUp.isUsable && this.login.mayRead;
  }

  get isDownloading(): boolean {
    return this.download.isMoving;
  }

  get hasDownload(): boolean {
    return this.download.progress !== null;
  }

  get platform(): Platform {
    return this.#options.platform;
  }

  get logger(): Logger {
    return this.#options.logger;
  }

  get #now(): number {
    return this.platform.clock.monotonicMs();
  }

  /** The cluster id as clients see it; '' if there is no data. */
  history(): string {
    return formatId(this.#cluster);
  }

  /** The cluster and database of the local data (`originOf`); '' if there is none. */
  origin(): string {
    return this.#database === null ? '' : originOf(this.history(), this.#database);
  }

  /** An awaited index may be another database's. The feeder sends the gap up to it only with a position. */
  askForGap(): void {
    const mayBeInGap = this.#hasSeenGap || this.#database !== MAIN_ID;
    const isCaughtUp = !this.feeders.isAsking && this.download.target <= this.machine.applied.index;
    if (mayBeInGap && isCaughtUp && this.waiters.length > 0) this.feeders.ask();
  }

  /** Describes what the observer is waiting for; '' during normal replication. */
  waiting(): string {
    const awaited = this.#awaited();
    const isRelevant =
      awaited !== '' && (this.feeders.current !== null || this.download.progress !== null);
    return isRelevant ? awaited + this.download.describe() : awaited;
  }

  #awaited(): string {
    if (this.feeders.current === null) {
      const reason = this.feeders.lastError?.message;
      return reason === undefined
        ? 'not connected to a source node yet'
        : `not connected to a source node: ${reason}`;
    }
    const { incoming } = this.#resync;
    if (incoming !== null) return `receiving a snapshot at index ${incoming.index}`;
    if (this.machine.applied.index === 0) return 'no data received yet';
    return this.catchUp.isDone ? '' : 'catching up with the cluster';
  }

  request(maxBytes: number): ObserveRequest {
    this.#window = new CreditWindow();
    this.#needsFeed = false;
    this.applier.clear();
    this.#pendingCredit = 0;
    const wanted = this.#resync.request(this.machine, this.applier.isBetweenEntries, maxBytes);
    return {
      origin: this.#resync.incoming?.origin ?? this.origin(),
      engine: engineOf(this.machine.engine),
      credit: this.#window.size,
      wakeMs: this.#options.wakeMs,
      ...wanted,
    };
  }

  began(url: string, history: string): void {
    this.counters.feeders++;
    if (this.#cluster === 0 && history !== '') this.#cluster = Number.parseInt(history, 16);
    this.#cutOffSince = null;
    this.#lastLossReason = '';
    this.logger.info('replicating from source node', { url, index: this.machine.applied.index });
  }

  accepted(token: string | undefined, user: string, history: string): void {
    this.#updateLogin(() => this.login.accepted(token, user, history));
  }

  #updateLogin(update: () => void): void {
    try {
      update();
    } catch (error) {
      this.failed(asQuorliteError(error));
    }
    this.#deps.changed();
  }

  lost(url: string, error: QuorliteError): void {
    const { code, message: reason } = error;
    if (reason !== this.#lastLossReason)
      this.logger.warn('lost connection to source node', { url, code, reason });
    this.#lastLossReason = reason;
    this.applier.clear();
    this.#expected = null;
    this.#resync.interrupt();
    if (namesPrevious(reason)) this.#downloadPrevious();
    this.#updateLogin(() => {
      this.login.failed(error);
      if (this.feeders.isOffline) this.login.adopt(error, this.#deps.storedUser());
    });
  }

  /** If the download fails, the next refused feed repeats it. */
  #downloadPrevious(): void {
    this.#options.downloadPrevious?.().then(
      () =>
        this.machine.betweenEntries((isOpen) => {
          if (isOpen) this.machine.setEngine(this.machine.engineName);
        }),
      (error: Error) => this.logger.error(error.message),
    );
  }

  hint(hint: LeaderHint): void {
    this.members = hint;
  }

  otherCluster(history: string): void {
    const other = history === this.history() ? 'database' : 'cluster';
    this.logger.error(
      `CLUSTER_MISMATCH: local data belongs to another ${other}: discarding it and resynchronizing`,
      {
        had: this.origin(),
        cluster: history,
      },
    );
    this.#cluster = 0;
    this.#database = null;
    this.store.setCluster(0);
    this.#resync.requireFullSnapshot();
    this.#written = 0;
    this.download.target = 0;
    this.stored.advance(0);
    this.#eraser.restart();
    this.lag.reset();
    this.catchUp.stop();
    this.catchUp = new CatchUp(this.platform, false);
    this.#deps.clusterChanged();
    this.store.whenIdle(() => {
      if (this.#resync.needsFullSnapshot && !this.#stopped) this.#replaceMachine();
    });
  }

  feed(part: FeedPart, input: ByteReader, end: number): void {
    if (this.#stopped || this.#resync.isAsking) return;
    const bytes = end - input.at + 1;
    this.counters.feedBytes += bytes;
    this.#pendingCredit += bytes;
    this.download.moved();
    switch (part) {
      case FeedPart.entries:
        // Every other database starts from a snapshot.
        if (this.baseIndex === 0) this.#database = MAIN_ID;
        this.applier.push(readEntries(input, end));
        return;
      case FeedPart.behind:
        this.#needsFeed = this.#resync.incoming !== null;
        if (this.#needsFeed) return;
        // The next entries are compacted, so request the pages that differ from a local checkpoint.
        this.logger.info('too far behind the log: requesting a snapshot');
        this.#askForSnapshot();
        return;
      case FeedPart.snapshot:
        this.#resync.begin(readFeedSnapshot(input, end), this.machine.applied.index);
        break;
      case FeedPart.section:
        this.#resync.section(readFeedSection(input, end));
        break;
      case FeedPart.pages: {
        const pages = readFeedPages(input, end, PAGE_SIZE);
        this.counters.snapshotPages += pages.length;
        this.#resync.pages(pages);
        break;
      }
      default:
        throw malformed(`part ${part} of a feed`);
    }
    this.#grant();
  }

  get baseIndex(): LogIndex {
    return this.#resync.incoming?.index ?? this.machine.applied.index;
  }

  get isPaused(): boolean {
    return this.#stopped || this.#resync.incoming !== null;
  }

  /** An entry of an engine that this observer lacks, or a long write beyond its CPU limit, is fetched as pages instead. */
  admits(entry: Entry): boolean {
    if (this.machine.lacksEngine && needsEngine(entry)) {
      this.logger.info('an entry needs another engine: requesting a snapshot', {
        index: entry.index,
        engine: this.machine.engineName,
      });
      this.#askForSnapshot();
      return false;
    }
    const { cpuMs = 0 } = this.#options;
    if (!exceedsCpu(this.machine.settings()['cpuMs']!, cpuMs) || !isLongEntry(entry)) return true;
    this.logger.info('a long write might exceed the CPU limit: requesting a snapshot', {
      index: entry.index,
    });
    this.#askForSnapshot();
    return false;
  }

  entryApplied(entry: Entry, ms: number): boolean {
    this.#schedule.applied(entry.bytes.length, ms);
    this.counters.entries++;
    this.changedIndex = entry.index;
    this.#deps.dataChanged();
    return this.#verifyHash();
  }

  gapSkipped(): boolean {
    this.#hasSeenGap = true;
    return this.#verifyHash();
  }

  sliceEnded(): void {
    this.#advanced();
    if (this.applier.isIdle) this.#grant();
    this.#considerCheckpoint();
    this.considerErasure();
  }

  /**
   * Compares the database hash with the feeder's. On a mismatch, requests the differing pages and
   * returns false.
   */
  #verifyHash(): boolean {
    const expected = this.#expected;
    const { index } = this.machine.applied;
    if (expected === null || expected.index > index) return true;
    this.#expected = null;
    const hash = this.machine.databaseHash();
    this.isVerified ||= expected.index === index && expected.hash === hash;
    if (expected.index !== index || expected.hash === hash) return true;
    this.counters.repairs++;
    this.logger.error('the local database differs from the cluster: repairing it from a snapshot', {
      index,
      hash,
      cluster: expected.hash,
    });
    this.#askForSnapshot();
    return false;
  }

  #advanced(): void {
    const { index } = this.machine.applied;
    this.download.moved();
    this.lag.applied(index);
    this.#updateCatchUp();
    this.waiters.advance(index);
    this.#deps.changed();
  }

  #updateCatchUp(): void {
    if (this.catchUp.isDone || this.#resync.needsFullSnapshot) return;
    this.catchUp.update(this.lag.lagMs(this.#now));
    // A write made since the start follows everything that was acknowledged before it.
    this.catchUp.isDone ||= this.#written > 0 && this.machine.applied.index >= this.#written;
  }

  /** A write through this observer was committed at `index`. */
  wrote(index: LogIndex): void {
    if (index <= this.#written || this.#stopped) return;
    this.#written = index;
    if (index <= this.machine.applied.index) this.#progressed();
  }

  /** Whether a write through this observer, at `index` or later, still has to be stored. */
  mustStore(index: LogIndex): boolean {
    const isPossible = this.#options.storesWrites && this.store.problem === '' && !this.#stopped;
    return isPossible && index <= this.#written && index > this.stored.applied;
  }

  /** Re-evaluates catch-up and checkpoints after an event other than an applied entry. */
  #progressed(): void {
    if (this.#stopped) return;
    if (!this.catchUp.isDone) {
      this.#updateCatchUp();
      this.#deps.changed();
    }
    this.#considerCheckpoint();
  }

  #grant(): void {
    const owed = this.#pendingCredit;
    this.#pendingCredit = 0;
    this.feeders.grant(this.#window.consume(owed, this.#now, this.feeders.link.rttMs));
  }

  position(position: FeedPosition, askedAt: number): void {
    const { index, lagMs, hash } = position;
    const { applied } = this.machine;
    this.download.target = index;
    if (lagMs !== null) {
      this.#cutOffSince = null;
      this.lag.known(askedAt - lagMs, index, applied.index);
      if (applied.index >= index) this.lag.applied(applied.index);
    }
    if (index >= applied.index && !this.#resync.isAsking) this.#expected = { index, hash };
    if (!this.catchUp.isDone) this.#progressed();
    this.catchUp.askAgain(() => this.feeders.ask());
    this.#deps.position(position);
    if (this.#resync.incoming === null && this.applier.isIdle) this.#verifyHash();
    if (lagMs === null) this.#leaveIfLeaderless(askedAt);
  }

  /**
   * Replaces a feeder that has known no leader for too long, if there is another node and it has
   * nothing more to send. Times are those of the requests, because responses wait behind data.
   */
  #leaveIfLeaderless(askedAt: number): void {
    this.#cutOffSince ??= askedAt;
    const isDue = askedAt - this.#cutOffSince >= CUT_OFF_MS;
    if (!isDue || this.feeders.others === 0 || this.isDownloading) return;
    this.feeders.leave(new QuorliteError('NO_QUORUM', 'the source node knows of no leader'));
  }

  #askForSnapshot(): void {
    this.applier.clear();
    const feeder = this.feeders.current;
    this.#resync.ask(this.machine, () => {
      // A feeder that connected meanwhile has already received the new request.
      if (feeder !== null && this.feeders.current === feeder && !this.#stopped) {
        this.feeders.observe();
      }
    });
  }

  #snapshotEnded(snapshot: FeedSnapshot, error: QuorliteError | null): void {
    if (this.#stopped) return;
    if (error !== null) {
      this.logger.warn('snapshot failed', { reason: error.message });
      if (error.code === 'STORAGE_FAILED') this.failed(error);
      else this.feeders.observe();
      return;
    }
    this.counters.snapshots++;
    const { cluster, database } = parseOrigin(snapshot.origin);
    this.#cluster = Number.parseInt(cluster, 16);
    this.#database = database;
    this.store.setCluster(this.#cluster, database);
    if (!this.#replaceMachine()) return;
    this.isVerified = true;
    this.#schedule.restart();
    this.stored.advance(this.store.index);
    // Installing the snapshot has reset the lag.
    this.feeders.ask();
    this.logger.info('snapshot installed', { index: snapshot.index });
    if (!this.#verifyHash()) return;
    if (this.#needsFeed) this.feeders.observe();
    else this.#grant();
  }

  /** Reopens the state machine from the stored checkpoint. Reads on the old one fail. */
  #replaceMachine(): boolean {
    try {
      this.#deps.replacing();
      this.machine.close();
      this.machine = this.store.open();
    } catch (error) {
      this.failed(asQuorliteError(error));
      return false;
    }
    this.changedIndex = this.machine.applied.index;
    this.#deps.dataChanged();
    this.lag.reset();
    this.#advanced();
    this.applier.restart();
    return true;
  }

  #considerCheckpoint(): void {
    if (!this.catchUp.isUsable) return;
    const { index, running } = this.store;
    const take = (): void => this.checkpoint(() => {});
    // Take the first checkpoint early. Without one, a restart would begin from scratch and have no
    // data offline.
    const isFirst = index === 0 && this.store.problem === '';
    const hasWrite = this.mustStore(this.#written) && this.machine.applied.index > index;
    if ((!running && (isFirst || hasWrite)) || this.#schedule.isDue(take)) take();
  }

  /**
   * Stores the applied state. Refused while a snapshot is being received, and before a new observer
   * has caught up, because a restart would then serve very old data.
   */
  checkpoint(done: (error: QuorliteError | null) => void, kind?: 'base' | 'delta'): void {
    if (this.#resync.incoming !== null) {
      done(new QuorliteError('NOT_READY', 'this observer is receiving a snapshot'));
      return;
    }
    if (!this.catchUp.isUsable) {
      done(new QuorliteError('NOT_READY', 'this observer has not caught up with the cluster yet'));
      return;
    }
    this.#schedule.restart();
    const origin = this.origin();
    this.store.take(
      this.machine,
      (error) => {
        if (error === null && origin === this.origin() && origin !== '') {
          this.store.setCluster(this.#cluster, this.#database!);
          this.stored.advance(this.store.index);
          // Deferred, because the other callbacks of this checkpoint expect that none is running.
          if (this.mustStore(this.#written) && this.machine.applied.index > this.store.index)
            this.platform.timers.soon(() => this.#progressed());
        }
        done(error);
      },
      kind,
    );
  }

  /** Like `checkpoint`, but does not join the running one, which may lack the latest entries. */
  checkpointLatest(done: (error: QuorliteError | null) => void): void {
    const take = (): void => {
      if (this.#stopped) done(new QuorliteError('SHUTTING_DOWN', 'this observer has stopped'));
      else this.checkpoint(done);
    };
    // The other callbacks of the running checkpoint expect that none is running.
    if (this.store.running) this.store.whenIdle(() => this.platform.timers.soon(take));
    else this.checkpoint(done);
  }

  /** Called periodically. */
  considerErasure(): void {
    const isSettled = this.catchUp.isUsable && this.#resync.progress === null;
    if (isSettled && this.store.index > 0 && !this.#stopped) this.#eraser.consider();
  }

  /** Waits until it can start a checkpoint of its own, instead of joining one. */
  #rewrite(kind: 'base' | 'delta', done: (error: QuorliteError | null) => void): void {
    const isBusy =
      this.store.running || !this.applier.isBetweenEntries || this.#resync.progress !== null;
    if (this.#stopped) done(new QuorliteError('SHUTTING_DOWN', 'this observer has stopped'));
    else if (isBusy) this.platform.timers.after(BUSY_POLL_MS, () => this.#rewrite(kind, done));
    else this.checkpoint(done, kind);
  }

  /** See `ObserverInside.store`. */
  storeThrough(index: LogIndex, done: (error: QuorliteError | null) => void): void {
    // The request for a snapshot was preceded by a checkpoint that `stored` does not know.
    const stored = this.#resync.incoming === null ? this.stored.applied : this.store.index;
    if (this.#stopped || Math.min(index, this.changedIndex) <= stored) {
      done(null);
      return;
    }
    // That checkpoint may have failed, and no other can begin until the snapshot has ended.
    if (this.#resync.incoming !== null) {
      this.platform.timers.after(BUSY_POLL_MS, () => this.storeThrough(index, done));
      return;
    }
    // A running checkpoint may have begun before `index`.
    if (!this.store.running) this.checkpoint(done);
    else this.store.whenIdle(() => this.platform.timers.soon(() => this.storeThrough(index, done)));
  }

  failed(error: Error): void {
    if (this.#stopped) return;
    this.logger.error('observer has stopped', { error: error.message });
    this.stop();
    this.#deps.failed(error);
  }

  /** Stops the feed and checkpoints. The state machine stays open. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#schedule.stop();
    this.catchUp.stop();
    this.login.close();
    this.feeders.close();
    this.#resync.fail(new QuorliteError('SHUTTING_DOWN', 'this observer is shutting down'));
  }
}
