/**
 * Chooses the feeder: the node from which an observer replicates. It fails over when the connection
 * is lost, or the node has no leader or belongs to another cluster.
 */

import {
  ClientConnection,
  type ConnectionEvents,
  type ConnectionOptions,
} from '../client/remote/connection.ts';
import type { RemoteLimits } from '../client/remote/limits.ts';
import { isTokenTrouble } from '../client/remote/retry-policy.ts';
import { type ClientRuntime, randomFraction } from '../client/remote/runtime.ts';
import { TokenSource } from '../client/remote/token-source.ts';
import { type LinkStatus, plainLinkStatus } from '../flow/contract.ts';
import { PartialMessages } from '../flow/partial-messages.ts';
import type { TimerHandle } from '../platform/contract.ts';
import { QuorliteError } from '../util/error.ts';
import { backoff } from '../util/retry.ts';
import { type ByteReader, malformed } from '../wire/bytes.ts';
import { isDatabaseGone } from '../wire/databases.ts';
import { readError } from '../wire/result.ts';
import * as StreamFrame from '../wire/stream/frames.ts';
import type { LeaderHint, StreamWelcome } from '../wire/stream/handshake.ts';
import {
  FeedPart,
  type FeedPosition,
  type ObserveRequest,
  readPosition,
  writeObserve,
} from '../wire/stream/observe.ts';
import { isSlow } from './download.ts';
import { CONNECT_ROUND_TRIPS, FEED_PATIENCE_MS } from './limits.ts';

/** Attempts to return to the node of an interrupted download, before other nodes are tried. */
const RESUME_ATTEMPTS = 2;

export interface FeedersEvents {
  /** The cluster id of the local data; '' if there is none. */
  history(): string;
  /** Whether a download is progressing. */
  readonly isDownloading: boolean;
  /** Whether a download is unfinished, even if it has stalled. */
  readonly hasDownload: boolean;
  request(maxBytes: number): ObserveRequest;
  /** Handles a feed frame other than a position. If it throws, the feeder is dropped. */
  feed(part: FeedPart, input: ByteReader, end: number): void;
  /** The feeder reported its position, in response to a request sent at `askedAt` or later. */
  position(position: FeedPosition, askedAt: number): void;
  hint(hint: LeaderHint): void;
  /** A feeder is connected. */
  began(url: string, history: string): void;
  /** The feeder has started a feed, so the connection may read the local data. `token` is set if it came from a function. */
  accepted(token: string | undefined, user: string, history: string): void;
  /** The feeder was lost, and another node will be tried. */
  lost(url: string, error: QuorliteError): void;
  /** All reachable nodes belong to another cluster, or serve another database at these URLs. */
  otherCluster(history: string): void;
}

export interface FeedersOptions {
  readonly urls: readonly string[];
  readonly credentials: ConnectionOptions['credentials'];
  readonly runtime: ClientRuntime;
  readonly limits: RemoteLimits;
  readonly events: FeedersEvents;
}

interface Feeder {
  readonly url: string;
  failures: number;
  /** Not dialled before this time. */
  blockedUntil: number;
  /** Its cluster id if the local data is from another cluster or database; otherwise ''. */
  history: string;
}

export class Feeders implements ConnectionEvents {
  /** The reason why there is no feeder; null while there is one. */
  lastError: QuorliteError | null = null;
  /** The user of the latest connection, as its node identifies it; '' for the API secret. */
  user = '';
  readonly #options: FeedersOptions;
  readonly #feeders = new Map<string, Feeder>();
  #connection: ClientConnection | null = null;
  /** A connection to the same node with a renewed token. It takes over when it is open. */
  #successor: ClientConnection | null = null;
  /** Connections to further nodes, while `#connection` is still being opened. The first to open takes over. */
  readonly #hedges = new Set<ClientConnection>();
  /** Ends the backoff, or adds a hedge. */
  #timer: TimerHandle | null = null;
  #request = 0;
  /** Whether a frame of that request has arrived. */
  #isFed = false;
  /** The cluster id in the latest welcome. */
  #history = '';
  /** Send times of the unanswered position requests. Requests are numbered from 1 for each feed. */
  #askTimes: number[] = [];
  #asksCompleted = 0;
  readonly #partials: PartialMessages;
  /** The node of an interrupted download. Only it has the snapshot pinned. */
  #interrupted: Feeder | null = null;
  /** The measurements of the last connection that had any. */
  #lastLink = plainLinkStatus(0);
  #closed = false;

  constructor(options: FeedersOptions) {
    this.#options = options;
    this.#partials = new PartialMessages(options.runtime, options.limits.callBytes);
    for (const url of options.urls) this.#learn(url);
  }

  #learn(url: string): void {
    if (this.#feeders.has(url)) return;
    this.#feeders.set(url, { url, failures: 0, blockedUntil: 0, history: '' });
  }

  get #now(): number {
    return this.#options.runtime.monotonicMs();
  }

  get #random(): number {
    return randomFraction(this.#options.runtime.entropy);
  }

  /** The feeder's URL; null if there is none. */
  get current(): string | null {
    return this.#connection?.isOpen === true && this.lastError === null
      ? this.#connection.url
      : null;
  }

  get link(): LinkStatus {
    const link = this.#connection?.link;
    return link && (link.rttMs > 0 || this.current !== null) ? link : this.#lastLink;
  }

  get isOffline(): boolean {
    return (
      this.current === null && [...this.#feeders.values()].every(({ failures }) => failures > 0)
    );
  }

  /** Whether a position request awaits its response. */
  get isAsking(): boolean {
    return this.#askTimes.length > 0;
  }

  /** Number of known nodes besides the current one. */
  get others(): number {
    return this.#feeders.size - 1;
  }

  /** Dials a node, unless one is connected or being dialled. Prefers that of an interrupted download. */
  connect(): void {
    if (this.#closed || this.#connection !== null || this.#timer !== null) return;
    const order = this.#rank();
    const resumable = order.find(
      ({ feeder }) => feeder === this.#interrupted && feeder.failures <= RESUME_ATTEMPTS,
    );
    const { feeder, wait } = resumable ?? order[0]!;
    if (wait > 0) {
      this.#after(wait, () => this.connect());
      return;
    }
    this.#connection = this.#create(feeder.url);
    if (!resumable) this.#hedgeSoon();
    this.#connection.start();
  }

  /** All nodes by their remaining backoff, then by their failures, then at random. */
  #rank(): { readonly feeder: Feeder; readonly wait: number }[] {
    const now = this.#now;
    const order = [...this.#feeders.values()].map((feeder) => ({
      feeder,
      wait: Math.max(0, feeder.blockedUntil - now),
      chance: this.#random,
    }));
    return order.sort(
      (a, b) => a.wait - b.wait || a.feeder.failures - b.feeder.failures || a.chance - b.chance,
    );
  }

  /** A node that does not respond must not delay the others for a whole `connectMs`. */
  #hedgeSoon(): void {
    if (this.others === 0) return;
    this.#after(this.#options.limits.hedgeMs + CONNECT_ROUND_TRIPS * this.link.rttMs, () => {
      const dialled = [this.#connection!, ...this.#hedges];
      const next = this.#rank().find(({ feeder }) =>
        dialled.every(({ url }) => url !== feeder.url),
      );
      this.#hedgeSoon();
      if (next?.wait !== 0 || dialled.some(({ isProving }) => isProving)) return;
      const hedge = this.#create(next.feeder.url);
      this.#hedges.add(hedge);
      hedge.start();
    });
  }

  /** Makes `winner` the connection, and closes the others that are being opened. */
  #stopHedging(winner: ClientConnection | null): void {
    this.#stopTimer();
    for (const other of [this.#connection, ...this.#hedges])
      if (other !== winner) other?.close('not needed');
    this.#hedges.clear();
    this.#connection = winner;
  }

  #after(ms: number, run: () => void): void {
    this.#timer = this.#options.runtime.timers.after(ms, () => {
      this.#timer = null;
      run();
    });
  }

  #stopTimer(): void {
    if (this.#timer !== null) this.#options.runtime.timers.cancel(this.#timer);
    this.#timer = null;
  }

  #create(url: string): ClientConnection {
    const { runtime, limits, credentials, events } = this.#options;
    const options = { runtime, limits, credentials, agent: 'quorlite observer', events: this };
    const extraPongMs = (): number =>
      events.hasDownload || isSlow(this.link) ? FEED_PATIENCE_MS : 0;
    return new ClientConnection(url, { ...options, partials: this.#partials, extraPongMs });
  }

  renewed(connection: ClientConnection): void {
    if (connection !== this.#connection) return;
    this.#dropSuccessor();
    this.#successor = this.#create(connection.url);
    this.#successor.start();
  }

  #dropSuccessor(): void {
    this.#successor?.close('not needed');
    this.#successor = null;
  }

  /** The observer stays connected throughout, so its status and readiness do not change. */
  #handOver(successor: ClientConnection): void {
    this.#connection!.close('the token was renewed');
    this.#connection = successor;
    this.#successor = null;
    this.#request = 0;
  }

  /** Cancels all backoffs and retries immediately. */
  wake(): void {
    const { credentials } = this.#options;
    if (credentials instanceof TokenSource) credentials.wake();
    for (const feeder of this.#feeders.values()) feeder.blockedUntil = 0;
    if (this.#connection === null) this.#stopTimer();
    if (this.current !== null) this.ask();
    else this.connect();
  }

  ready(connection: ClientConnection, { history, user = '' }: StreamWelcome): void {
    const feeder = this.#feeders.get(connection.url)!;
    const own = this.#options.events.history();
    if (own !== '' && history !== '' && history !== own) throw this.#mismatch(feeder, history);
    this.#history = history;
    this.user = user;
    this.#interrupted = null;
    if (connection === this.#successor) this.#handOver(connection);
    else {
      this.#stopHedging(connection);
      // A login succeeds without the database, so after a deletion only the feed shows that it exists.
      if (this.lastError === null || !isDatabaseGone(this.lastError)) this.#begin(connection.url);
    }
    this.observe();
  }

  #begin(url: string): void {
    this.lastError = null;
    this.#options.events.began(url, this.#history);
  }

  /** Cancels the running feed and requests a new one from the current feeder. */
  observe(): void {
    const connection = this.#connection;
    if (connection?.isOpen !== true) return;
    const { frames } = connection;
    if (this.#request > 0) connection.sendEmpty(StreamFrame.cancel, this.#request);
    this.#request++;
    this.#isFed = false;
    this.#askTimes = [];
    this.#asksCompleted = 0;
    const request = this.#options.events.request(connection.maxCallBytes);
    frames.begin(StreamFrame.observe, this.#request);
    writeObserve(frames.out, request);
    frames.end();
    this.ask();
  }

  /**
   * Requests the feeder's position. This also flushes the entries buffered for a hibernating
   * observer.
   */
  ask(): void {
    if (this.#connection?.isOpen !== true || this.#request === 0) return;
    this.#askTimes.push(this.#now);
    this.#connection.sendCredit(this.#request, 0);
  }

  grant(bytes: number): void {
    if (bytes > 0) this.#connection?.sendCredit(this.#request, bytes);
  }

  answer(
    connection: ClientConnection,
    type: number,
    request: number,
    input: ByteReader,
    end: number,
  ): void {
    if (connection !== this.#connection || request !== this.#request) return;
    if (type === StreamFrame.error) this.#failed(readError(input));
    else if (type === StreamFrame.feed) this.#feed(input, end);
    else throw malformed(`unexpected frame type ${type} in an observer feed`);
  }

  #feed(input: ByteReader, end: number): void {
    const { events } = this.#options;
    const feeder = this.#feeders.get(this.#connection!.url)!;
    if (this.lastError !== null) this.#begin(feeder.url);
    feeder.failures = 0;
    feeder.history = '';
    if (!this.#isFed) events.accepted(this.#connection!.issued?.token, this.user, this.#history);
    this.#isFed = true;
    const part = input.u8() as FeedPart;
    if (part !== FeedPart.position) {
      events.feed(part, input, end);
      return;
    }
    const position = readPosition(input, end);
    const askedAt = this.#askTimes[position.asked - this.#asksCompleted - 1];
    if (askedAt === undefined) throw malformed('unrequested position in an observer feed');
    this.#askTimes.splice(0, position.asked - this.#asksCompleted);
    this.#asksCompleted = position.asked;
    events.position(position, askedAt);
  }

  #failed(error: QuorliteError): void {
    if (error.code === 'SNAPSHOT_TOO_OLD') {
      this.observe();
      return;
    }
    const connection = this.#connection!;
    if (error.code === 'CLUSTER_MISMATCH') {
      const feeder = this.#feeders.get(connection.url)!;
      feeder.history ||= this.#history || '?';
    }
    this.leave(connection.checkRefusal(error));
  }

  leave(error: QuorliteError): void {
    const connection = this.#connection;
    if (connection === null) return;
    connection.close(error.code);
    this.closed(connection, error);
  }

  closed(connection: ClientConnection, error: QuorliteError): void {
    if (this.#hedges.delete(connection)) this.#block(connection, error);
    if (connection !== this.#connection) return;
    const wasCut = this.#request > 0 && error.code === 'NO_QUORUM';
    this.#lastLink = { ...this.link, receivedBytes: 0, expectedBytes: 0 };
    this.#dropSuccessor();
    const [hedge = null] = this.#hedges;
    this.#connection = hedge;
    if (hedge === null) this.#stopTimer();
    else this.#hedges.delete(hedge);
    this.#request = 0;
    this.lastError = error;
    const feeder = this.#block(connection, error);
    if (wasCut && this.#options.events.isDownloading) this.#interrupted = feeder;
    if (this.#closed) return;
    this.#options.events.lost(connection.url, error);
    this.#checkForeignCluster();
    this.connect();
  }

  #block({ url }: ClientConnection, error: QuorliteError): Feeder {
    const feeder = this.#feeders.get(url)!;
    feeder.failures++;
    const pause = backoff(this.#options.limits.redialMs, feeder.failures, this.#random);
    // The token's source has its own backoff.
    if (!isTokenTrouble(error)) feeder.blockedUntil = this.#now + pause;
    return feeder;
  }

  /**
   * Reports a foreign cluster if at least one node belongs to it, and every other node is foreign
   * or unreachable.
   */
  #checkForeignCluster(): void {
    const feeders = [...this.#feeders.values()];
    const found = feeders.find(({ history }) => history !== '' && history !== '?');
    if (!found || feeders.some(({ history, failures }) => history === '' && failures === 0)) return;
    const { history } = found;
    for (const feeder of feeders) feeder.history = '';
    this.#options.events.otherCluster(history);
  }

  #mismatch(feeder: Feeder, history: string): QuorliteError {
    feeder.history = history;
    return new QuorliteError(
      'CLUSTER_MISMATCH',
      `${feeder.url} belongs to cluster ${history}, but the local data belongs to cluster ${this.#options.events.history()}`,
    );
  }

  leader(connection: ClientConnection, hint: LeaderHint): void {
    if (connection !== this.#connection) return;
    for (const { url } of hint.members) this.#learn(url.replace(/\/+$/, ''));
    this.#options.events.hint(hint);
  }

  goodbye(connection: ClientConnection): void {
    if (connection !== this.#connection) return;
    this.leave(new QuorliteError('SHUTTING_DOWN', `${connection.url} stops`));
  }

  close(): void {
    this.#closed = true;
    this.#dropSuccessor();
    this.#stopHedging(null);
    this.#partials.clear();
  }
}
