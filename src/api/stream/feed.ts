/**
 * Whether an observer is fed by a node, and with what: entries as they are applied, or a snapshot when they are gone.
 * Nothing is sent beyond the observer's credit and nothing is kept for it: one that is too slow for the log finds
 * itself behind it.
 */
import type { FeedSource } from '../../node/observers/feed-contract.ts';
import type { TimerHandle } from '../../platform/contract.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { releaseOf } from '../../wire/feature-level.ts';
import { writePosition } from '../../wire/feeding.ts';
import { FeedPart, type ObserveRequest } from '../../wire/observe.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import type { OpenRequests, StartedRequest } from './contract.ts';
import { SnapshotFeed } from './snapshot-feed.ts';

/** One observer's feed. */
export class FeedStream implements StartedRequest {
  readonly bytes: number;
  readonly #requests: OpenRequests;
  readonly #request: number;
  readonly #asked: ObserveRequest;
  readonly #source: FeedSource;
  /** The newest feature level that the observer can apply. */
  readonly #level: number;
  #credit: number;
  /** Everything up to here was sent. */
  #sent: number;
  /** The observer's last entry is one of ours. */
  #isOurs = false;
  #snapshot: SnapshotFeed | null = null;
  #snapshotWanted: boolean;
  /** How often the observer asked for our position, and how often by our last answer. */
  #asks = 0;
  #answered = 0;
  #scheduled = false;
  #ended = false;
  #wakeTimer: TimerHandle | null = null;
  #snapshotTimer: TimerHandle | null = null;
  #sentAt = Number.NEGATIVE_INFINITY;
  #stopWatching: () => void = () => {};

  /** `level`: the newest that the observer can apply. Throws `ENGINE_MISMATCH`, `CLUSTER_MISMATCH`, `NOT_READY`. */
  constructor(
    requests: OpenRequests,
    request: number,
    asked: ObserveRequest,
    source: FeedSource,
    level: number,
  ) {
    this.#requests = requests;
    this.#request = request;
    this.#asked = asked;
    this.#source = source;
    this.#level = level;
    this.bytes = asked.hashes.length;
    this.#credit = Math.min(asked.credit, requests.context.limits.streamCreditBytes);
    this.#sent = asked.index;
    this.#snapshotWanted = asked.snapshot;
    checkObserver(asked, source);
  }

  start(): void {
    const { feeds, limits } = this.#requests.context;
    if (feeds.size >= limits.observers) {
      throw new QuorliteError('OVERLOADED', 'too many observers are connected to this node', {
        hint: 'add other nodes to the URLs of the observers, or raise limits.maxObservers',
      });
    }
    feeds.add(this);
    this.#stopWatching = this.#source.watch(() => this.#pumpSoon());
    this.#pumpSoon();
  }

  credit(bytes: number): void {
    if (bytes === 0) this.#asks++;
    this.#credit = Math.min(this.#credit + bytes, this.#requests.context.limits.streamCreditBytes);
    this.#pumpSoon();
  }

  cancel(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#requests.context.feeds.delete(this);
    this.#stopWatching();
    this.#stopTimer();
    this.#releaseSnapshot();
  }

  /** The node stops, or feeds nobody any more. */
  end(error: QuorliteError): void {
    if (this.#ended) return;
    this.cancel();
    this.#requests.fail(this.#request, error);
  }

  #stopTimer(): void {
    if (this.#wakeTimer !== null) this.#requests.context.platform.timers.cancel(this.#wakeTimer);
    this.#wakeTimer = null;
  }

  /** One frame per turn of the loop, after what the node has to do. */
  #pumpSoon(): void {
    if (this.#scheduled || this.#ended) return;
    if (this.#credit <= 0 && this.#asks === this.#answered) return;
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
    if (this.#credit > 0 && this.#mayGoOn()) {
      requireObserverLevel(this.#level, this.#source.level);
      if (this.#snapshotWanted) this.#pumpSnapshot();
      else this.#pumpEntries();
    }
    if (!this.#ended && this.#asks !== this.#answered) this.#answer();
  }

  /** An observer that sleeps is woken now and then only, unless it asked. */
  #mayGoOn(): boolean {
    const { wakeMs } = this.#asked;
    const { clock, timers } = this.#requests.context.platform;
    if (wakeMs === 0 || this.#asks !== this.#answered || this.#snapshotWanted) return true;
    const wait = this.#sentAt + wakeMs - clock.monotonicMs();
    if (wait <= 0) return true;
    this.#wakeTimer ??= timers.after(wait, () => {
      this.#wakeTimer = null;
      this.#pumpSoon();
    });
    return false;
  }

  #openSnapshot(): SnapshotFeed {
    this.#snapshot = new SnapshotFeed(this.#source, this.#asked.hashes, this.#requests.context);
    this.#watchSnapshot();
    return this.#snapshot;
  }

  /** Old pages are not kept for an observer that does not take them. */
  #watchSnapshot(): void {
    const { platform, limits } = this.#requests.context;
    this.#snapshotTimer = platform.timers.after(limits.snapshotIdleMs, () => {
      try {
        this.#snapshot?.check();
        this.#watchSnapshot();
      } catch (error) {
        this.end(asQuorliteError(error));
      }
    });
  }

  #releaseSnapshot(): void {
    if (this.#snapshotTimer !== null) {
      this.#requests.context.platform.timers.cancel(this.#snapshotTimer);
    }
    this.#snapshotTimer = null;
    this.#snapshot?.release();
    this.#snapshot = null;
  }

  #pumpSnapshot(): void {
    const { frames, context } = this.#requests;
    if (this.#snapshot === null && !this.#source.isWhole) {
      this.#pumpSoon();
      return;
    }
    const snapshot = this.#snapshot ?? this.#openSnapshot();
    if (snapshot.prepare()) {
      frames.begin(StreamFrame.feed, this.#request);
      snapshot.write(frames.out, context.limits.chunkBytes);
      this.#send();
      if (snapshot.isOver) {
        this.#sent = snapshot.index;
        this.#isOurs = true;
        this.#snapshotWanted = false;
        this.#releaseSnapshot();
      }
    }
    this.#pumpSoon();
  }

  #pumpEntries(): void {
    if (!this.#isOurs && !this.#checkPast()) return;
    const { frames, context } = this.#requests;
    const entries = this.#source.entriesBehind(this.#sent, context.limits.feedFrameBytes);
    if (entries === null) {
      this.#sayBehind();
      return;
    }
    const last = entries.at(-1);
    if (last === undefined) return;
    frames.begin(StreamFrame.feed, this.#request);
    frames.out.u8(FeedPart.entries);
    for (const { bytes } of entries) frames.out.raw(bytes);
    this.#sent = last.index;
    this.#send();
    this.#pumpSoon();
  }

  /** Whether the observer's last entry is one of ours. A node that is behind the observer cannot tell yet. */
  #checkPast(): boolean {
    const { index, term } = this.#asked;
    if (index > this.#source.applied().index) return false;
    this.#isOurs = index === 0 || this.#source.termAt(index) === term;
    if (!this.#isOurs) this.#sayBehind();
    return this.#isOurs;
  }

  #sayBehind(): void {
    const { frames } = this.#requests;
    frames.begin(StreamFrame.feed, this.#request);
    frames.out.u8(FeedPart.behind);
    frames.end();
    this.cancel();
    this.#requests.finish(this.#request);
  }

  #answer(): void {
    const { frames } = this.#requests;
    const source = this.#source;
    const { index, term } = source.applied();
    this.#answered = this.#asks;
    frames.begin(StreamFrame.feed, this.#request);
    frames.out.u8(FeedPart.position);
    const [lagMs, hash] = [source.lagMs(), source.databaseHash()];
    writePosition(frames.out, { asked: this.#asks, index, term, lagMs, hash });
    frames.end();
    this.#requests.flushSoon();
  }

  #send(): void {
    this.#credit -= this.#requests.frames.end();
    this.#sentAt = this.#requests.context.platform.clock.monotonicMs();
    this.#requests.flushSoon();
  }
}

/** An observer that would make something else of the entries than the cluster does is fed no more. */
function requireObserverLevel(newest: number, level: number): void {
  if (level <= newest) return;
  throw new QuorliteError(
    'NOT_SUPPORTED',
    `the cluster has feature level ${level}, but the observer supports only up to ${newest}`,
    { hint: `upgrade the observer to ${releaseOf(level)}` },
  );
}

/** An observer of another cluster, or with another engine, cannot be fed. */
function checkObserver(asked: ObserveRequest, source: FeedSource): void {
  const history = source.history();
  if (history === '') {
    throw new QuorliteError('NOT_READY', 'this node has not joined a cluster yet');
  }
  if (asked.engine !== source.engine) {
    throw new QuorliteError(
      'ENGINE_MISMATCH',
      `the observer runs ${asked.engine}, but this node runs ${source.engine}`,
      { hint: 'run the same release and the same engine on both' },
    );
  }
  if (asked.history !== '' && asked.history !== history) {
    throw new QuorliteError(
      'CLUSTER_MISMATCH',
      `the observer has data from cluster ${asked.history}, but this node belongs to ${history}`,
    );
  }
}
