/**
 * Which node feeds an observer, and when the next one is tried: after one is lost, is cut off (`limits.ts`) or has
 * another cluster's data.
 */
import { ClientConnection, type ConnectionEvents } from '../client/remote/connection.ts';
import type { Credentials } from '../client/remote/credentials.ts';
import { backoff, type RemoteLimits } from '../client/remote/limits.ts';
import { type ClientRuntime, randomFraction } from '../client/remote/runtime.ts';
import type { TimerHandle } from '../platform/contract.ts';
import { type ByteReader, malformed } from '../wire/bytes.ts';
import { QuorliteError } from '../wire/error.ts';
import {
  FeedPart,
  type FeedPosition,
  type ObserveRequest,
  readPosition,
  writeObserve,
} from '../wire/observe.ts';
import { readError } from '../wire/result.ts';
import * as StreamFrame from '../wire/stream-frames.ts';
import type { LeaderHint, StreamWelcome } from '../wire/stream-handshake.ts';

/** What the observer does with a feed. */
export interface FeedersEvents {
  /** The cluster whose data is here, '' for none. */
  history(): string;
  /** A node is there: what to ask of it. */
  request(): ObserveRequest;
  /** A part other than a position; what it throws costs the feeder its place. */
  feed(part: FeedPart, input: ByteReader, end: number): void;
  /** The feeder told its position; it was asked `askedAt` or later. */
  position(position: FeedPosition, askedAt: number): void;
  /** Who leads, as the feeder knows. */
  hint(hint: LeaderHint): void;
  /** A node feeds now. */
  began(url: string, history: string): void;
  /** Nobody feeds now; another node is tried. */
  lost(url: string, error: QuorliteError): void;
  /** All nodes that could be asked belong to another cluster. */
  otherCluster(history: string): void;
}

/** How they are made. */
export interface FeedersOptions {
  readonly urls: readonly string[];
  readonly credentials: Credentials | null;
  readonly runtime: ClientRuntime;
  readonly limits: RemoteLimits;
  readonly events: FeedersEvents;
}

interface Feeder {
  readonly url: string;
  failures: number;
  /** Not dialled before this time. */
  blockedUntil: number;
  /** The other cluster that it was found in, '' for none. */
  history: string;
}

/** See the file's comment. */
export class Feeders implements ConnectionEvents {
  /** Why nobody feeds, null while somebody does. */
  lastError: QuorliteError | null = null;
  readonly #options: FeedersOptions;
  readonly #feeders = new Map<string, Feeder>();
  #connection: ClientConnection | null = null;
  #timer: TimerHandle | null = null;
  #request = 0;
  /** When each question of the running request was asked; the first one has number 1. */
  #asks: number[] = [];
  #asksGone = 0;
  #closed = false;

  constructor(options: FeedersOptions) {
    this.#options = options;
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

  /** Who feeds, null while nobody does. */
  get current(): string | null {
    return this.#connection?.isOpen === true ? this.#connection.url : null;
  }

  /** Whether the latest attempt to connect has failed for every known node. */
  get isOffline(): boolean {
    return (
      this.current === null && [...this.#feeders.values()].every(({ failures }) => failures > 0)
    );
  }

  /** Nodes that may be tried beside the current one. */
  get others(): number {
    return this.#feeders.size - 1;
  }

  /** Dials a node unless one is there or on its way: the one that failed least, after its pause, else by chance. */
  connect(): void {
    if (this.#closed || this.#connection !== null || this.#timer !== null) return;
    const now = this.#now;
    const order = [...this.#feeders.values()].map((feeder) => ({
      feeder,
      wait: Math.max(0, feeder.blockedUntil - now),
      chance: this.#random,
    }));
    order.sort(
      (a, b) => a.wait - b.wait || a.feeder.failures - b.feeder.failures || a.chance - b.chance,
    );
    const { feeder, wait } = order[0]!;
    if (wait > 0) this.#connectAfter(wait);
    else this.#dial(feeder);
  }

  #connectAfter(ms: number): void {
    this.#timer = this.#options.runtime.timers.after(ms, () => {
      this.#timer = null;
      this.connect();
    });
  }

  #dial({ url }: Feeder): void {
    const { runtime, limits, credentials } = this.#options;
    const options = { runtime, limits, credentials, agent: 'quorlite observer', events: this };
    this.#connection = new ClientConnection(url, options);
    this.#connection.start();
  }

  /** Tries at once what waits for its pause. */
  wake(): void {
    for (const feeder of this.#feeders.values()) feeder.blockedUntil = 0;
    if (this.#timer !== null) this.#options.runtime.timers.cancel(this.#timer);
    this.#timer = null;
    if (this.current !== null) this.ask();
    else this.connect();
  }

  ready(connection: ClientConnection, { history }: StreamWelcome): void {
    const feeder = this.#feeders.get(connection.url)!;
    const own = this.#options.events.history();
    if (own !== '' && history !== '' && history !== own) throw this.#mismatch(feeder, history);
    this.lastError = null;
    this.#options.events.began(connection.url, history);
    this.observe();
  }

  /** Asks the current feeder anew, by what `request` says now; the running request ends. */
  observe(): void {
    const connection = this.#connection;
    if (connection?.isOpen !== true) return;
    const { frames } = connection;
    if (this.#request > 0) connection.sendEmpty(StreamFrame.cancel, this.#request);
    this.#request++;
    this.#asks = [];
    this.#asksGone = 0;
    const request = this.#options.events.request();
    frames.begin(StreamFrame.observe, this.#request);
    writeObserve(frames.out, request);
    frames.end();
    this.ask();
  }

  /** Asks how far the feeder is. An observer that sleeps is sent what waits for it. */
  ask(): void {
    if (this.#connection?.isOpen !== true || this.#request === 0) return;
    this.#asks.push(this.#now);
    this.#connection.sendCredit(this.#request, 0);
  }

  /** Grants bytes of feed. */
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
    feeder.failures = 0;
    feeder.history = '';
    const part = input.u8() as FeedPart;
    if (part !== FeedPart.position) {
      events.feed(part, input, end);
      return;
    }
    const position = readPosition(input, end);
    const askedAt = this.#asks[position.asked - this.#asksGone - 1];
    if (askedAt === undefined) throw malformed('unrequested position in an observer feed');
    this.#asks.splice(0, position.asked - this.#asksGone);
    this.#asksGone = position.asked;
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
      feeder.history ||= '?';
    }
    this.leave(error);
  }

  /** Leaves the current feeder for another one. */
  leave(error: QuorliteError): void {
    const connection = this.#connection;
    if (connection === null) return;
    connection.close(error.code);
    this.closed(connection, error);
  }

  closed(connection: ClientConnection, error: QuorliteError): void {
    if (connection !== this.#connection) return;
    this.#connection = null;
    this.#request = 0;
    this.lastError = error;
    const feeder = this.#feeders.get(connection.url)!;
    feeder.failures++;
    const pause = backoff(this.#options.limits.redialMs, feeder.failures, this.#random);
    feeder.blockedUntil = this.#now + pause;
    if (this.#closed) return;
    this.#options.events.lost(connection.url, error);
    this.#startOver();
    this.connect();
  }

  /** When each node is unreachable or in another cluster, and at least one is, there is no way back to ours. */
  #startOver(): void {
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
    if (this.#timer !== null) this.#options.runtime.timers.cancel(this.#timer);
    this.#timer = null;
    this.#connection?.close('closed');
    this.#connection = null;
  }
}
