/**
 * Replicates to an observer: entries as they are applied, or a snapshot if they were compacted.
 * Nothing is sent beyond the observer's credit, and no entry is retained for it, so a slow observer
 * may fall out of the log.
 */
import type { FeedSource } from '../../node/observers/feed-contract.ts';
import type { TimerHandle } from '../../platform/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import { releaseOf } from '../../wire/feature-level.ts';
import { gapOf } from '../../wire/observer-entry.ts';
import { originOf, parseOrigin } from '../../wire/position.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import {
  FeedPart,
  type ObserveRequest,
  readObserve,
  writePosition,
} from '../../wire/stream/observe.ts';
import type { ConnectedClient, OpenRequests, StartedRequest } from './contract.ts';
import type { PinReader } from './pinned-snapshots.ts';
import { SnapshotFeed } from './snapshot-feed.ts';

/** A new observer replays the log only if it is at most half the size of the database, within these bounds. */
const MIN_REPLAY_BYTES = 64 * 1024;
const MAX_REPLAY_BYTES = 1024 * 1024;
/** A feed lasts this long on a node that cannot serve, so that an observer without a better source does not spin. */
const MIN_FEED_MS = 1000;
/** How often a feed checks whether its database is still held. */
const HELD_POLL_MS = 50;

class FeedStream implements StartedRequest, PinReader {
  readonly bytes: number;
  readonly #requests: OpenRequests;
  readonly #request: number;
  readonly #observe: ObserveRequest;
  readonly #source: FeedSource;
  readonly #client: ConnectedClient;
  #bufferedBytes = 0;
  #credit: number;
  /** Index of the last entry sent. */
  #sent: number;
  /** The observer's last entry is known to be in this node's log. */
  #logMatches = false;
  #snapshot: SnapshotFeed | null = null;
  #snapshotWanted: boolean;
  /**
   * Number of position requests (zero credits) received, and the number covered by the last
   * response.
   */
  #positionRequests = 0;
  #positionsSent = 0;
  /** The index in the last position, for which the observer may be waiting. */
  #announced = 0;
  #scheduled = false;
  #ended = false;
  #release: (() => void) | undefined;
  #wakeTimer: TimerHandle | null = null;
  #sentAt = Number.NEGATIVE_INFINITY;
  #stopWatching: () => void = () => {};
  #unregister: (() => void) | undefined;
  #unwatchOutage: (() => void) | undefined;

  /** Throws `ENGINE_MISMATCH`, `CLUSTER_MISMATCH` or `NOT_READY`. */
  constructor(
    requests: OpenRequests,
    request: number,
    observe: ObserveRequest,
    source: FeedSource,
    client: ConnectedClient,
    bytes: number,
  ) {
    this.#requests = requests;
    this.#request = request;
    this.#observe = observe;
    this.#source = source;
    this.#client = client;
    this.bytes = bytes;
    this.#credit = Math.min(observe.credit, requests.context.limits.streamCreditBytes);
    this.#sent = observe.index;
    this.#snapshotWanted = observe.snapshot;
    checkObserver(observe, source);
  }

  start(): void {
    const { feeds, limits, service } = this.#requests.context;
    const database = service.databaseId ?? MAIN_ID;
    if (!feeds.fits(database, 1, limits.observers)) {
      throw new QuorliteError('OVERLOADED', 'too many observers are connected to this node', {
        hint: 'add other nodes to the URLs of the observers, or raise limits.maxObservers',
      });
    }
    this.#release = feeds.hold(database);
    const { caller } = this.#requests.context;
    // Each connection has another port.
    const host = this.#client.remote.replace(/:\d+$/, '');
    const name = caller ? `${caller.name} at ${host}` : host;
    this.#unregister = this.#source.register?.({ name, sent: () => this.#sent });
    this.#stopWatching = this.#source.watch(() => this.#pumpSoon());
    this.#watchOutage();
    this.#pumpSoon();
  }

  /** A node that cannot serve sends what it has, and then lets the observer move on. */
  #watchOutage(): void {
    const { unguarded, platform } = this.#requests.context;
    const keptUntil = platform.clock.monotonicMs() + MIN_FEED_MS;
    const forever = { timeoutMs: Infinity, failover: true };
    this.#unwatchOutage = unguarded.inside?.availability?.watch(forever, (error) => {
      const isSending = this.#snapshotWanted || this.#scheduled || this.#credit <= 0;
      if (!isSending && platform.clock.monotonicMs() >= keptUntil) this.end(error);
    });
  }

  credit(bytes: number): void {
    if (bytes === 0) this.#positionRequests++;
    this.#credit = Math.min(this.#credit + bytes, this.#requests.context.limits.streamCreditBytes);
    this.#pumpSoon();
  }

  cancel(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#release?.();
    this.#stopWatching();
    this.#unregister?.();
    this.#unwatchOutage?.();
    this.#stopTimer();
    this.#leaveSnapshot();
  }

  end(error: QuorliteError): void {
    if (this.#ended) return;
    this.cancel();
    this.#requests.fail(this.#request, error);
  }

  #stopTimer(): void {
    if (this.#wakeTimer !== null) this.#requests.context.platform.timers.cancel(this.#wakeTimer);
    this.#wakeTimer = null;
  }

  /** Sends one frame per event-loop tick, after the node's own work. */
  #pumpSoon(): void {
    if (this.#scheduled || this.#ended) return;
    if (this.#credit <= 0 && this.#positionRequests === this.#positionsSent) return;
    this.#scheduled = true;
    this.#requests.context.platform.timers.soon(() => {
      this.#scheduled = false;
      if (this.#ended) return;
      try {
        this.#pump();
      } catch (error) {
        this.end(asQuorliteError(error));
      }
    });
  }

  #pump(): void {
    if (this.#credit > 0 && this.#maySend()) {
      requireObserverLevel(this.#client.level, this.#source.level);
      if (this.#snapshotWanted) this.#pumpSnapshot();
      else this.#pumpEntries();
    }
    if (!this.#ended && this.#positionRequests !== this.#positionsSent) this.#sendPosition();
  }

  /** A hibernating observer is woken at most every `wakeMs`, unless it has made a request. */
  #maySend(): boolean {
    const { wakeMs } = this.#observe;
    const { clock } = this.#requests.context.platform;
    if (wakeMs === 0 || this.#positionRequests !== this.#positionsSent || this.#snapshotWanted)
      return true;
    const wait = this.#sentAt + wakeMs - clock.monotonicMs();
    if (wait <= 0) return true;
    this.#pumpAfter(wait);
    return false;
  }

  #pumpAfter(ms: number): void {
    this.#wakeTimer ??= this.#requests.context.platform.timers.after(ms, () => {
      this.#wakeTimer = null;
      this.#pumpSoon();
    });
  }

  #openSnapshot(): SnapshotFeed {
    const { index, term: sections, hashes } = this.#observe;
    const interrupted = index > 0 ? index : -1;
    const pin = this.#requests.context.snapshots.open(this.#source, interrupted);
    const held = pin.state.meta.index === interrupted ? sections : 0;
    pin.readers.add(this);
    const origin = originOf(this.#source.history(), this.#source.database);
    this.#snapshot = new SnapshotFeed(pin, origin, hashes, held);
    return this.#snapshot;
  }

  #leaveSnapshot(): void {
    this.#snapshot?.pin.readers.delete(this);
    this.#snapshot = null;
  }

  /** A large section returns no credit until all of it has arrived. */
  hasDrained(): boolean {
    const before = this.#bufferedBytes;
    this.#bufferedBytes = this.#client.bufferedBytes;
    return this.#bufferedBytes < before;
  }

  expired(error: QuorliteError): void {
    this.end(error);
  }

  #pumpSnapshot(): void {
    const { frames, context } = this.#requests;
    if (this.#snapshot === null && !this.#source.isWhole) {
      this.#pumpSoon();
      return;
    }
    if (this.#snapshot === null && this.#source.awaitsIndexCheck) {
      this.#pumpAfter(HELD_POLL_MS);
      return;
    }
    const snapshot = this.#snapshot ?? this.#openSnapshot();
    if (snapshot.prepare()) {
      frames.begin(StreamFrame.feed, this.#request);
      snapshot.write(frames.out, context.limits.chunkBytes);
      this.#send();
      if (snapshot.isOver) {
        this.#sent = snapshot.index;
        this.#logMatches = true;
        this.#snapshotWanted = false;
        this.#leaveSnapshot();
        snapshot.pin.finished();
      }
    }
    this.#pumpSoon();
  }

  #pumpEntries(): void {
    if (!this.#logMatches && !this.#checkLogMatch()) return;
    const { frames, context } = this.#requests;
    const { chunkBytes, feedFrameBytes } = context.limits;
    // Little credit means a slow link, where a lost connection should waste only a small frame.
    const frameBytes = Math.min(feedFrameBytes, Math.max(chunkBytes, this.#credit / 4));
    const entries = this.#source.entriesAfter(this.#sent, frameBytes);
    if (entries === null) {
      this.#sendBehind();
      return;
    }
    const last = entries.at(-1);
    if (last === undefined) return;
    // The observer measures its progress against the position.
    if (this.#positionRequests !== this.#positionsSent) this.#sendPosition();
    // A gap alone is sent only on request, so that writes to other databases cause no traffic.
    if (entries.length === 1 && this.#sent >= this.#announced && gapOf(last) !== null) return;
    frames.begin(StreamFrame.feed, this.#request);
    frames.out.u8(FeedPart.entries);
    for (const { bytes } of entries) frames.out.raw(bytes);
    this.#sent = last.index;
    this.#send();
    this.#pumpSoon();
  }

  /**
   * Checks the observer's last entry against this node's log. A node that lags the observer cannot
   * decide yet. A compacted entry passes, because the database may not have changed since.
   */
  #checkLogMatch(): boolean {
    const { index, term, engine } = this.#observe;
    if (index > this.#source.applied().index) return false;
    // Checkpoints and switches name their engines, but the first entry does not.
    this.#logMatches =
      index === 0
        ? engine === this.#source.firstEngine && !this.#prefersSnapshot()
        : (this.#source.termAt(index) ?? term) === term;
    if (!this.#logMatches) this.#sendBehind();
    return this.#logMatches;
  }

  /** The log has every version of a row, and random seeds that do not compress. */
  #prefersSnapshot(): boolean {
    const source = this.#source;
    const most = Math.min(Math.max(source.databaseBytes() / 2, MIN_REPLAY_BYTES), MAX_REPLAY_BYTES);
    return (source.entriesAfter(0, most)?.at(-1)?.index ?? 0) < source.applied().index;
  }

  #sendBehind(): void {
    const { frames } = this.#requests;
    frames.begin(StreamFrame.feed, this.#request);
    frames.out.u8(FeedPart.behind);
    frames.end();
    this.cancel();
    this.#requests.finish(this.#request);
  }

  #sendPosition(): void {
    const { frames } = this.#requests;
    const source = this.#source;
    const { index, term } = source.applied();
    this.#positionsSent = this.#positionRequests;
    this.#announced = index;
    frames.begin(StreamFrame.feed, this.#request);
    frames.out.u8(FeedPart.position);
    const [lagMs, hash] = [source.lagMs(), source.databaseHash()];
    writePosition(frames.out, { asked: this.#positionRequests, index, term, lagMs, hash });
    frames.end();
    this.#requests.flushSoon();
  }

  #send(): void {
    this.#credit -= this.#requests.frames.end();
    this.#sentAt = this.#requests.context.platform.clock.monotonicMs();
    this.#requests.flushSoon();
  }
}

/** An observer below the cluster's feature level would apply entries differently. */
function requireObserverLevel(newest: number, level: number): void {
  if (level <= newest) return;
  throw new QuorliteError(
    'NOT_SUPPORTED',
    `the cluster has feature level ${level}, but the observer supports only up to ${newest}`,
    { hint: `upgrade the observer to ${releaseOf(level)}` },
  );
}

/** Rejects an observer of another cluster or database. It checks the engine itself. */
function checkObserver(observe: ObserveRequest, source: FeedSource): void {
  const history = source.history();
  if (history === '') {
    throw new QuorliteError('NOT_READY', 'this node has not joined a cluster yet');
  }
  if (observe.origin === '') return;
  const { cluster, database } = parseOrigin(observe.origin);
  if (cluster !== history) {
    throw new QuorliteError(
      'CLUSTER_MISMATCH',
      `the observer has data from cluster ${cluster}, but this node belongs to ${history}`,
    );
  }
  if (database === source.database) return;
  // This node may not know yet that the name belongs to a new database.
  if (observe.index > source.applied().index)
    throw new QuorliteError('NOT_READY', 'this node lags behind the observer');
  throw new QuorliteError(
    'CLUSTER_MISMATCH',
    'the observer has data from another database, or from an earlier one of this name',
  );
}

/** `body` is that of the `observe` frame. Throws `FORBIDDEN` or `NOT_SUPPORTED`. */
export function createFeedStream(
  requests: OpenRequests,
  request: number,
  body: Uint8Array,
  client: ConnectedClient,
): StartedRequest {
  const observe = readObserve(new ByteReader(body), body.length);
  const source = requests.context.service.feed?.();
  if (!source) {
    throw new QuorliteError('NOT_SUPPORTED', 'observers cannot replicate from this node', {
      hint: 'use the URLs of cluster members',
    });
  }
  return new FeedStream(requests, request, observe, source, client, body.length);
}
