/**
 * Follows a cluster: applies what comes in, knows how far behind it is (`lagMs`), and asks for pages when entries are
 * gone or the database differs. The feeder gets new credit for what was applied, so that nothing piles up here. Reads
 * and writes are the service's.
 */
import { PAGE_SIZE } from '../../wasm/page-store.ts';
import { engineOf } from '../node/members/engine-name.ts';
import { LagMeter } from '../node/peers/lag.ts';
import { ApplyWaiters } from '../node/replica/apply-waiters.ts';
import { idText } from '../node/reports/id-text.ts';
import type { Platform } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import type { Logger } from '../telemetry/logger.ts';
import { type ByteReader, malformed } from '../wire/bytes.ts';
import type { Entry, LogIndex } from '../wire/entry.ts';
import { asQuorliteError, QuorliteError } from '../wire/error.ts';
import {
  FeedPart,
  type FeedPosition,
  type FeedSnapshot,
  type ObserveRequest,
  readEntries,
  readFeedPages,
  readFeedSection,
  readFeedSnapshot,
} from '../wire/observe.ts';
import type { LeaderHint } from '../wire/stream-handshake.ts';
import { Applier, type ApplierHost } from './applier.ts';
import { CatchUp } from './catch-up.ts';
import { CheckpointPace } from './checkpoint-pace.ts';
import type { ObserverCounters, ObserverOptions } from './contract.ts';
import { Feeders, type FeedersEvents, type FeedersOptions } from './feeders.ts';
import { CUT_OFF_MS, FEED_CREDIT_BYTES } from './limits.ts';
import { Keeper } from './observer-storage.ts';
import { Renewal } from './renewal.ts';

/** What the service around it is told. It keeps the two apart: the service makes the observer. */
export interface ObserverHost {
  readonly credentials: FeedersOptions['credentials'];
  readonly limits: FeedersOptions['limits'];
  /** More is applied, or the connection to the source node was lost. */
  changed(): void;
  /** The state machine is about to be closed, since another one takes its place. */
  replacing(): void;
  /** The cluster that is followed is another one from now on. */
  startedOver(): void;
  /** Where the cluster is became known. */
  position(position: FeedPosition): void;
  failed(error: Error): void;
}

/** See the file's comment. */
export class Observer implements FeedersEvents, ApplierHost {
  machine: StateMachine;
  catchUp: CatchUp;
  readonly waiters: ApplyWaiters;
  /** Those who wait for an index to be in a checkpoint. */
  readonly stored: ApplyWaiters;
  readonly lag: LagMeter = new LagMeter();
  readonly keeper: Keeper;
  readonly feeders: Feeders;
  readonly counters: ObserverCounters = {
    snapshots: 0,
    snapshotPages: 0,
    feedBytes: 0,
    entries: 0,
    feeders: 0,
    repairs: 0,
  };
  /** The newest that is known of the members. */
  members: LeaderHint | null = null;
  readonly #options: ObserverOptions;
  readonly #host: ObserverHost;
  /** Cluster id whose data is here, 0 for none. */
  #cluster: number;
  readonly #applier: Applier;
  /** Bytes of feed that were taken and not granted again. */
  #owed = 0;
  readonly #renewal: Renewal;
  /** What the database must hash to at an index. */
  #expected: { readonly index: LogIndex; readonly hash: string } | null = null;
  readonly #pace: CheckpointPace;
  #cutOffSince: number | null = null;
  /** Why the last feeder was lost, told once; '' since one feeds. */
  #lostFor = '';
  /** The index of the newest write through this observer. */
  #written: LogIndex = 0;
  #stopped = false;

  constructor(options: ObserverOptions, host: ObserverHost) {
    this.#options = options;
    this.#host = host;
    this.keeper = new Keeper(options);
    this.#renewal = new Renewal(options, this.keeper, {
      taken: () => this.#grantForSnapshot(),
      ended: (snapshot, error) => this.#snapshotEnded(snapshot, error),
    });
    this.machine = this.keeper.open();
    this.#cluster = this.machine.applied.index > 0 ? this.keeper.identity.cluster : 0;
    this.waiters = new ApplyWaiters(this.machine.applied.index);
    this.stored = new ApplyWaiters(this.keeper.index);
    this.catchUp = new CatchUp(options.platform, this.machine.applied.index > 0);
    this.#pace = new CheckpointPace(options);
    this.#applier = new Applier(this);
    const { urls, runtime } = options;
    const { credentials, limits } = host;
    this.feeders = new Feeders({ urls, credentials, runtime, limits, events: this });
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

  /** The cluster id as clients see it, '' while there is nothing here. */
  history(): string {
    return idText(this.#cluster);
  }

  /** What it waits for, '' when it follows. */
  waiting(): string {
    if (this.feeders.current === null) {
      const reason = this.feeders.lastError?.message;
      return reason === undefined
        ? 'not connected to a source node yet'
        : `not connected to a source node: ${reason}`;
    }
    const { coming } = this.#renewal;
    if (coming !== null) return `receiving a snapshot at index ${coming.index}`;
    if (this.machine.applied.index === 0) return 'no data received yet';
    return this.catchUp.isDone ? '' : 'catching up with the cluster';
  }

  request(): ObserveRequest {
    const { index, term } = this.machine.applied;
    this.#applier.clear();
    this.#owed = 0;
    return {
      history: this.history(),
      index,
      term,
      engine: engineOf(this.#options.engine),
      credit: FEED_CREDIT_BYTES,
      wakeMs: this.#options.wakeMs,
      ...this.#renewal.request(this.machine, this.#applier.isWhole),
    };
  }

  began(url: string, history: string): void {
    this.counters.feeders++;
    if (this.#cluster === 0 && history !== '') this.#cluster = Number.parseInt(history, 16);
    this.#cutOffSince = null;
    this.#lostFor = '';
    this.logger.info('replicating from source node', { url, index: this.machine.applied.index });
  }

  lost(url: string, error: QuorliteError): void {
    const { code, message: reason } = error;
    if (reason !== this.#lostFor)
      this.logger.warn('lost connection to source node', { url, code, reason });
    this.#lostFor = reason;
    this.#applier.clear();
    this.#expected = null;
    this.#renewal.lost(error);
    this.#host.changed();
  }

  hint(hint: LeaderHint): void {
    this.members = hint;
  }

  otherCluster(history: string): void {
    this.logger.error(
      'CLUSTER_MISMATCH: local data belongs to another cluster: discarding it and resynchronizing',
      {
        had: this.history(),
        cluster: history,
      },
    );
    this.#cluster = 0;
    this.keeper.belongsTo(0);
    this.#renewal.askForAll();
    this.#written = 0;
    this.stored.advance(0);
    this.lag.reset();
    this.catchUp.stop();
    this.catchUp = new CatchUp(this.platform, false);
    this.#host.startedOver();
    this.keeper.whenIdle(() => {
      if (this.#renewal.isWhole && !this.#stopped) this.#replaceMachine();
    });
  }

  feed(part: FeedPart, input: ByteReader, end: number): void {
    if (this.#stopped || this.#renewal.isAsking) return;
    const bytes = end - input.at + 1;
    this.counters.feedBytes += bytes;
    this.#owed += bytes;
    switch (part) {
      case FeedPart.entries:
        this.#applier.push(readEntries(input, end));
        return;
      case FeedPart.behind:
        // The entries that come next are gone: pages instead, on top of a checkpoint of what is here.
        this.logger.info('too far behind the log: requesting a snapshot');
        this.#askForSnapshot();
        return;
      case FeedPart.snapshot:
        this.#renewal.begin(readFeedSnapshot(input, end));
        break;
      case FeedPart.section:
        this.#renewal.section(readFeedSection(input, end));
        break;
      case FeedPart.pages: {
        const pages = readFeedPages(input, end, PAGE_SIZE);
        this.counters.snapshotPages += pages.length;
        this.#renewal.pages(pages);
        break;
      }
      default:
        throw malformed(`part ${part} of a feed`);
    }
    this.#grantForSnapshot();
  }

  get comingIndex(): LogIndex {
    return this.#renewal.coming?.index ?? this.machine.applied.index;
  }

  get isHeld(): boolean {
    return this.#stopped || this.#renewal.coming !== null;
  }

  entryApplied(entry: Entry): boolean {
    this.#pace.applied(entry.bytes.length);
    this.counters.entries++;
    return this.#isAsExpected();
  }

  sliceEnded(): void {
    this.#advanced();
    if (this.#applier.isIdle) this.#grant();
    this.#considerCheckpoint();
  }

  /** False when the pages are not the cluster's: the feeder is asked for those that differ. */
  #isAsExpected(): boolean {
    const expected = this.#expected;
    const { index } = this.machine.applied;
    if (expected === null || expected.index > index) return true;
    this.#expected = null;
    const hash = this.machine.databaseHash();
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

  /** Tells everybody how far it is. */
  #advanced(): void {
    const { index } = this.machine.applied;
    this.lag.applied(index);
    this.#updateCatchUp();
    this.waiters.advance(index);
    this.#host.changed();
  }

  #updateCatchUp(): void {
    if (this.catchUp.isDone || this.#renewal.isWhole) return;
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
    const isPossible = this.#options.storesWrites && this.keeper.problem === '' && !this.#stopped;
    return isPossible && index <= this.#written && index > this.stored.applied;
  }

  /** It may have caught up, or a checkpoint may be due, although no entry was applied. */
  #progressed(): void {
    if (this.#stopped) return;
    if (!this.catchUp.isDone) {
      this.#updateCatchUp();
      this.#host.changed();
    }
    this.#considerCheckpoint();
  }

  #grant(): void {
    const owed = this.#owed;
    this.#owed = 0;
    this.feeders.grant(owed);
  }

  #grantForSnapshot(): void {
    if (this.#renewal.hasRoom && this.#owed > 0) this.#grant();
  }

  position(position: FeedPosition, askedAt: number): void {
    const { index, lagMs, hash } = position;
    const { applied } = this.machine;
    if (lagMs !== null) {
      this.#cutOffSince = null;
      this.lag.known(askedAt - lagMs, index, applied.index);
      if (applied.index >= index) this.lag.applied(applied.index);
    }
    if (index >= applied.index && !this.#renewal.isAsking) this.#expected = { index, hash };
    if (!this.catchUp.isDone) this.#progressed();
    this.catchUp.askAgain(() => this.feeders.ask());
    this.#host.position(position);
    if (this.#renewal.coming === null && this.#applier.isIdle) this.#isAsExpected();
    if (lagMs === null) this.#isCutOff();
  }

  /** A feeder that has known of no leader for long is left, if there is another one. */
  #isCutOff(): void {
    this.#cutOffSince ??= this.#now;
    if (this.#now - this.#cutOffSince < CUT_OFF_MS || this.feeders.others === 0) return;
    this.feeders.leave(new QuorliteError('NO_QUORUM', 'the source node knows of no leader'));
  }

  #askForSnapshot(): void {
    this.#applier.clear();
    const feeder = this.feeders.current;
    this.#renewal.ask(this.machine, () => {
      // Whoever came instead meanwhile was asked by what is wanted now.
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
    this.#cluster = Number.parseInt(snapshot.history, 16);
    this.keeper.belongsTo(this.#cluster);
    if (!this.#replaceMachine()) return;
    this.#pace.restart();
    this.stored.advance(this.keeper.index);
    // Installing the snapshot has reset the lag.
    this.feeders.ask();
    this.logger.info('snapshot installed', { index: snapshot.index });
    this.#isAsExpected();
    this.#grant();
  }

  /** Opens the state anew from what is kept; readers of the old one end. */
  #replaceMachine(): boolean {
    try {
      this.#host.replacing();
      this.machine.close();
      this.machine = this.keeper.open();
    } catch (error) {
      this.failed(asQuorliteError(error));
      return false;
    }
    this.lag.reset();
    this.#advanced();
    this.#applier.restart();
    return true;
  }

  #considerCheckpoint(): void {
    if (!this.catchUp.isUsable) return;
    const { index, running } = this.keeper;
    const take = (): void => this.checkpoint(() => {});
    // Whoever is ended before its first one would begin again, or have nothing while the cluster is away.
    const isFirst = index === 0 && this.keeper.problem === '';
    const hasWrite = this.mustStore(this.#written) && this.machine.applied.index > index;
    if ((!running && (isFirst || hasWrite)) || this.#pace.isDue(take)) take();
  }

  /**
   * Stores what is applied by now. Not while a snapshot comes in, which does that itself, and not before a new observer has
   * caught up: after a restart it would serve the beginning of the log.
   */
  checkpoint(done: (error: QuorliteError | null) => void): void {
    if (this.#renewal.coming !== null) {
      done(new QuorliteError('NOT_READY', 'this observer is receiving a snapshot'));
      return;
    }
    if (!this.catchUp.isUsable) {
      done(new QuorliteError('NOT_READY', 'this observer has not caught up with the cluster yet'));
      return;
    }
    this.#pace.restart();
    const cluster = this.#cluster;
    this.keeper.take(this.machine, (error) => {
      if (error === null && cluster === this.#cluster && cluster !== 0) {
        this.keeper.belongsTo(cluster);
        this.stored.advance(this.keeper.index);
        // In a later turn: the other callbacks of this checkpoint expect that none is running.
        if (this.mustStore(this.#written) && this.machine.applied.index > this.keeper.index)
          this.platform.timers.soon(() => this.#progressed());
      }
      done(error);
    });
  }

  /** It cannot go on. */
  failed(error: Error): void {
    if (this.#stopped) return;
    this.logger.error('observer has stopped', { error: error.message });
    this.stop();
    this.#host.failed(error);
  }

  /** Ends feed and checkpoints; the state machine stays open. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#pace.stop();
    this.catchUp.stop();
    this.feeders.close();
    this.#renewal.fail(new QuorliteError('SHUTTING_DOWN', 'this observer is shutting down'));
  }
}
