/** One connection of a remote client: gives up a node that is silent (`limits.ts` says when) or no Quorlite at all. */

import type { ByteReader } from '../../wire/bytes.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { readError } from '../../wire/result.ts';
import {
  type FrameType,
  type FrameVisitor,
  FrameWriter,
  readFrames,
  STREAM_PATH,
} from '../../wire/stream.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import {
  type LeaderHint,
  NONCE_BYTES,
  readLeader,
  type StreamWelcome,
} from '../../wire/stream-handshake.ts';
import { isJwt, mayCarry } from '../../wire/token-form.ts';
import type { Credentials } from './credentials.ts';
import { ClientHandshake } from './handshake.ts';
import type { RemoteLimits } from './limits.ts';
import { afterPatience } from './patience.ts';
import type { ClientLink, ClientLinkEvents, ClientRuntime, NodeProblem } from './runtime.ts';

/** The properties of a call that affect liveness checks of its connection. */
export interface PendingCall {
  readonly id: number;
  readonly repeatable: boolean;
  readonly listens: boolean;
}

/** Before dialling. */
const NO_LINK: ClientLink = { send() {}, bufferedBytes: 0, close() {} };

/** What is told about a connection. */
export interface ConnectionEvents {
  /** The handshake succeeded. Throws to refuse the node. */
  ready(connection: ClientConnection, welcome: StreamWelcome): void;
  leader(connection: ClientConnection, hint: LeaderHint): void;
  /** An answer. */
  answer(
    connection: ClientConnection,
    type: number,
    request: number,
    input: ByteReader,
    end: number,
  ): void;
  /** The node stops. */
  goodbye(connection: ClientConnection): void;
  /** The connection is gone; nothing comes afterwards. */
  closed(connection: ClientConnection, error: QuorliteError): void;
}

/** A connection that wants to log in. */
export interface Dialler {
  readonly url: string;
  dial(): void;
}

/** Says when it may, where the clients of a process take turns. */
export interface Logins {
  enter(dialler: Dialler): void;
  /** It is open, or over. May be called again. */
  leave(dialler: Dialler): void;
}

/** What a connection is made with. */
export interface ConnectionOptions {
  readonly runtime: ClientRuntime;
  readonly limits: RemoteLimits;
  readonly credentials: Credentials | null;
  /** Absent: it dials at once. */
  readonly logins?: Logins | undefined;
  readonly agent: string;
  readonly events: ConnectionEvents;
}

/** A connection: dialled, then greeted, then open. */
export class ClientConnection implements ClientLinkEvents, Dialler, FrameVisitor {
  readonly url: string;
  /** Calls that wait for an answer from here. */
  readonly calls: Set<PendingCall> = new Set();
  readonly frames: FrameWriter = new FrameWriter();
  /** No new calls: the node stops, or a better one was found. */
  draining = false;
  /** The node waits for this client's proof: the time that this takes is not held against it. */
  isProving = false;
  /** The node takes the spans of calls. */
  traces = false;
  maxRequests = 0;
  /** Bytes of a call that the node takes. */
  maxCallBytes = 0;
  readonly #options: ConnectionOptions;
  readonly #handshake: ClientHandshake;
  /** The token looks like a JWT, which others could read here. It may still be the API secret. */
  #withholds = false;
  #link: ClientLink = NO_LINK;
  #state: 'connecting' | 'open' | 'closed' = 'connecting';
  #unwatch = (): void => {};
  #heardAt: number;
  /** Milliseconds since a ping, without those in which this process was busy; -1 when none is unanswered. */
  #askedMs = -1;
  #flushing = false;

  constructor(url: string, options: ConnectionOptions) {
    this.url = url;
    this.#options = options;
    this.#handshake = new ClientHandshake(options.credentials);
    this.#heardAt = options.runtime.monotonicMs();
  }

  /** Dials, when it is its turn; the events may come before this returns. */
  start(): void {
    const { logins } = this.#options;
    if (logins) logins.enter(this);
    else this.dial();
  }

  dial(): void {
    this.#awaitAnswer();
    const link = this.#options.runtime.dial(streamUrl(this.url), this);
    if (this.#state === 'closed') link.close();
    else this.#link = link;
  }

  #awaitAnswer(): void {
    const { runtime, limits } = this.#options;
    this.#unwatch();
    this.#unwatch = afterPatience(runtime.timers, limits.connectMs, () => {
      this.#fail(unreachable(this.url, `no response within ${limits.connectMs} ms`));
    });
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  /** Whether another call may be sent now. */
  hasRoom(isStep?: boolean): boolean {
    const most = this.maxRequests * (isStep ? 2 : 1);
    if (this.#state !== 'open' || this.draining || this.calls.size >= most) return false;
    return this.calls.size === 0 || this.#buffered <= this.#options.limits.bufferedBytes;
  }

  get #buffered(): number {
    return this.#link.bufferedBytes + this.frames.length;
  }

  opened(): void {
    if (this.#state !== 'connecting') return;
    const token = this.#options.credentials?.token ?? '';
    this.#withholds =
      isJwt(token) && !this.#link.carriesToken && !mayCarry(token, streamUrl(this.url));
    const nonce = new Uint8Array(NONCE_BYTES);
    this.#options.runtime.entropy.fill(nonce);
    this.#handshake.hello(this.frames, nonce, this.#options.agent, this.#withholds);
    this.#flush();
  }

  message(bytes: Uint8Array): void {
    if (this.#state === 'closed') return;
    this.#heardAt = this.#options.runtime.monotonicMs();
    this.#askedMs = -1;
    try {
      readFrames(bytes, this);
    } catch (thrown) {
      const error = asQuorliteError(thrown);
      const isStranger = this.#state === 'connecting' && error.code === 'BAD_REQUEST';
      this.#fail(isStranger ? stranger(this.url, error) : error);
    }
  }

  closed(reason: string): void {
    this.#end(unreachable(this.url, reason));
  }

  refused({ code, detail, hint }: NodeProblem): void {
    this.#end(new QuorliteError(code, detail, { hint }));
  }

  frame(type: number, request: number, input: ByteReader, end: number): void {
    if (this.#state === 'closed') return;
    const { events } = this.#options;
    if (request !== 0) {
      if (this.#state === 'open') events.answer(this, type, request, input, end);
      return;
    }
    switch (type) {
      case StreamFrame.challenge:
        this.#prove(this.#handshake.challenge(input, end));
        return;
      case StreamFrame.welcome:
        this.#welcome(this.#handshake.welcome(input, end, this.#link.carriesToken === true));
        return;
      case StreamFrame.leader:
        events.leader(this, readLeader(input, end));
        return;
      case StreamFrame.ping:
        this.sendEmpty(StreamFrame.pong, 0);
        return;
      case StreamFrame.pong:
        return;
      case StreamFrame.goodbye:
        events.goodbye(this);
        return;
      case StreamFrame.error:
        this.#fail(readError(input));
        return;
      default:
        throw new QuorliteError('NOT_SUPPORTED', `unknown frame type ${type}`);
    }
  }

  /** On an open connection a proxy asks, for a second node that takes reads. */
  #prove(proof: Uint8Array | Promise<Uint8Array>): void {
    const isFirst = this.#state === 'connecting';
    this.isProving = proof instanceof Promise;
    if (proof instanceof Promise) {
      if (isFirst) this.#unwatch();
      proof.then(
        (bytes) => this.#prove(bytes),
        (error) => this.#fail(asQuorliteError(error)),
      );
      return;
    }
    if (isFirst) this.#awaitAnswer();
    this.frames.begin(StreamFrame.proof, 0);
    this.frames.out.raw(proof);
    this.frames.end();
    this.#flush();
  }

  #welcome(welcome: StreamWelcome): void {
    if (this.#state !== 'connecting') return;
    this.#become('open');
    this.traces = welcome.traces === true;
    this.maxRequests = welcome.maxRequests;
    this.maxCallBytes = welcome.maxMessageBytes;
    this.#watchSilence();
    this.#options.events.ready(this, welcome);
  }

  /** Half-open connections are noticed by silence (the node answers pings at once, whatever else it does). */
  #watchSilence(): void {
    const { runtime, limits } = this.#options;
    const period = Math.min(limits.silenceMs, limits.pongMs) / 2;
    const timer = runtime.timers.after(period, () => {
      const isUrgent = this.#isUrgent();
      const calmMs = this.calls.size > 0 ? limits.listenMs : limits.idleMs;
      if (this.#askedMs >= 0) this.#askedMs += period;
      else if (runtime.monotonicMs() - this.#heardAt >= (isUrgent ? limits.silenceMs : calmMs)) {
        this.#askedMs = 0;
        this.sendEmpty(StreamFrame.ping, 0);
      }
      const overdueMs = this.#askedMs - limits.pongMs;
      if (overdueMs < 0 || (overdueMs < limits.graceMs && isUrgent && !this.#canMove()))
        this.#watchSilence();
      else this.#fail(unreachable(this.url, 'the node stopped responding'));
    });
    this.#unwatch = () => runtime.timers.cancel(timer);
  }

  /** Whether a call that waits would gain by another node. */
  #canMove(): boolean {
    return [...this.calls].some((call) => call.repeatable && !call.listens);
  }

  /** Whether a call waits whose answer should come at once. */
  #isUrgent(): boolean {
    for (const { listens } of this.calls) if (!listens) return true;
    return false;
  }

  /** Sends a frame without body. */
  sendEmpty(type: FrameType, request: number): void {
    if (this.#state !== 'open') return;
    this.frames.begin(type, request);
    this.frames.end();
    this.flushSoon();
  }

  /** Grants a stream more bytes. */
  sendCredit(request: number, bytes: number): void {
    if (this.#state !== 'open') return;
    this.frames.begin(StreamFrame.credit, request);
    this.frames.out.uint(bytes);
    this.frames.end();
    this.flushSoon();
  }

  /** What is written in this turn goes out as one message. Never call it amid a frame. */
  flushSoon(): void {
    if (this.frames.length >= this.#options.limits.flushBytes) {
      this.#flush();
    } else if (!this.#flushing) {
      this.#flushing = true;
      this.#options.runtime.timers.soon(() => {
        this.#flushing = false;
        this.#flush();
      });
    }
  }

  #flush(): void {
    if (this.#state === 'closed' || this.frames.length === 0) return;
    this.#link.send(this.frames.take());
  }

  /** Closes at once, without an event. */
  close(reason: string): void {
    if (this.#state === 'closed') return;
    this.#flush();
    this.#become('closed');
    this.#link.close(reason);
  }

  #become(state: 'open' | 'closed'): void {
    this.#state = state;
    this.#unwatch();
    this.#options.logins?.leave(this);
  }

  #fail(error: QuorliteError): void {
    if (this.#state === 'closed') return;
    this.#link.close(error.code);
    const wasJwt = this.#withholds && error.code === 'UNAUTHENTICATED';
    this.#end(wasJwt ? new QuorliteError('FORBIDDEN', `${this.url}: a JWT needs https`) : error);
  }

  #end(error: QuorliteError): void {
    if (this.#state === 'closed') return;
    this.#become('closed');
    this.#options.events.closed(this, error);
  }
}

/** What does not even greet as a node is none. */
function stranger(url: string, cause: QuorliteError): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', `no Quorlite node at ${url}: ${cause.message}`, {
    cause,
  });
}

function unreachable(url: string, reason: string): QuorliteError {
  return new QuorliteError('NO_QUORUM', `${url}: ${reason}`, {
    hint: /certificate/.test(reason)
      ? 'to trust this certificate, pass the tls option or --tls sha256:…'
      : 'check the URL, or start a node (quorlite dev, quorlite serve)',
  });
}

/** The WebSocket endpoint below a node's URL. */
function streamUrl(url: string): string {
  return url.replace(/^http/, 'ws') + STREAM_PATH;
}
