/**
 * When a connected client is disconnected: it does not log in, sends too much or does not take its answers (`limits.ts`
 * has the numbers).
 */

import type { TimerHandle } from '../../platform/contract.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import { type ByteReader, malformed } from '../../wire/bytes.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { writeError } from '../../wire/result.ts';
import {
  type FrameType,
  type FrameVisitor,
  FrameWriter,
  finishFrame,
  readFrames,
} from '../../wire/stream.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import { writeWelcome } from '../../wire/stream-greeting.ts';
import type { StreamWelcome } from '../../wire/stream-handshake.ts';
import type { Caller } from '../access/contract.ts';
import type { ConnectedClient, RequestContext } from './contract.ts';
import { checkHello, type HandshakeContext, ServerHandshake } from './handshake.ts';
import { MESSAGE_EXTRA_BYTES } from './limits.ts';
import { Requests } from './requests.ts';
import type { Proved } from './token-proofs.ts';

/** What a connection needs of its server. */
export interface ConnectionContext extends RequestContext, HandshakeContext {
  /** Body of the newest leader frame. */
  leaderBody(): Uint8Array;
  /** The client proved itself. */
  authenticated(connection: StreamConnection): void;
  closed(connection: StreamConnection): void;
}

/** Speaks the protocol with one client. */
export class StreamConnection implements ConnectedClient, LinkEvents, FrameVisitor {
  context: ConnectionContext;
  /** Where answers are written; `flushSoon` follows each. */
  readonly frames: FrameWriter = new FrameWriter();
  readonly #link: Link;
  readonly #remote: string;
  readonly #handshake: ServerHandshake;
  readonly #requests: Requests;
  readonly #deadline: TimerHandle;
  #state: 'handshake' | 'open' | 'closed' = 'handshake';
  #proved = false;
  #flushing = false;
  #draining = false;
  /** The token came along: there is nothing to prove. */
  readonly #admitted: Caller | null;
  #stopListening: (() => void) | undefined;
  #disconnect: (() => void) | undefined;
  /** For one message only: the link ends with its last answer. */
  #once = false;

  /** `admitted`: the token came along, as with HTTP, so that there is nothing to prove. */
  constructor(
    context: ConnectionContext,
    link: Link,
    remote: string,
    admitted: Caller | null = null,
  ) {
    this.context = context;
    this.#link = link;
    this.#remote = remote;
    this.#handshake = new ServerHandshake(context);
    this.#requests = new Requests(this);
    this.#admitted = admitted;
    if (admitted !== null) {
      this.#open(admitted);
      this.#deadline = 0;
      return;
    }
    link.limitIncoming?.(2 * context.limits.handshakeBytes);
    this.#deadline = context.platform.timers.after(context.limits.handshakeMs, () => {
      if (this.#state !== 'handshake') return;
      this.refuse(new QuorliteError('TIMEOUT', 'the client did not finish the handshake in time'));
    });
  }

  /** Whether the client ever proved itself. */
  get isAuthenticated(): boolean {
    return this.#proved;
  }

  /** The newest feature level that the client can apply. */
  get level(): number {
    return this.#handshake.level;
  }

  /** Requests without an answer yet. */
  get running(): number {
    return this.#requests.size;
  }

  /** Bytes of answers that the client has not taken yet. */
  get bufferedBytes(): number {
    return this.#link.bufferedBytes + this.frames.length;
  }

  get isDraining(): boolean {
    return this.#draining;
  }

  opened(): void {}

  message(bytes: Uint8Array): void {
    if (this.#state === 'closed') return;
    const { limits } = this.context;
    const most =
      this.#state === 'open' ? limits.messageBytes + MESSAGE_EXTRA_BYTES : limits.handshakeBytes;
    try {
      if (bytes.length > most)
        throw malformed(`a message of ${bytes.length} bytes exceeds ${most}`);
      readFrames(bytes, this);
    } catch (error) {
      this.refuse(asQuorliteError(error));
    }
  }

  /** Takes the only message that there will be, and closes after its last answer. */
  messageOnce(bytes: Uint8Array): void {
    this.message(bytes);
    this.#once = true;
    this.leaveWhenIdle();
  }

  /** The client took bytes of what was sent, where the medium tells: streams may go on. */
  taken(bytes: number): void {
    this.#requests.creditAll(bytes);
  }

  closed(reason: string): void {
    if (this.#state === 'closed') return;
    this.context.logger.debug('client disconnected', { remote: this.#remote, reason });
    this.#end();
  }

  frame(type: number, request: number, input: ByteReader, end: number): void {
    if (this.#state === 'handshake') this.#greet(type, input, end);
    else if (this.#state === 'open') this.#dispatch(type, request, input, end);
  }

  #greet(type: number, input: ByteReader, end: number): void {
    if (type === StreamFrame.hello) {
      this.#handshake.hello(input, end, this.frames);
    } else if (type === StreamFrame.proof) {
      const proved = this.#handshake.proof(input, end);
      if (proved instanceof Promise) {
        proved.then((it) => this.#letIn(it)).catch((error) => this.refuse(asQuorliteError(error)));
      } else this.#letIn(proved);
    } else {
      throw new QuorliteError(
        'UNAUTHENTICATED',
        `received a frame of type ${type} before the handshake`,
      );
    }
    this.flushSoon();
  }

  #letIn({ caller = this.context.gate?.owner, signature }: Proved): void {
    if (this.#state !== 'handshake') return;
    const { platform, logger } = this.context;
    this.#disconnect = caller?.connect();
    this.#open(caller);
    this.#link.limitIncoming?.(null);
    platform.timers.cancel(this.#deadline);
    logger.debug('client connected', { remote: this.#remote, agent: this.#handshake.agent });
    this.context.authenticated(this);
    this.#welcome(signature);
  }

  /** From here on requests reach the node as `caller` may, for as long as its token is in force. */
  #open(caller: Caller | undefined): void {
    this.#state = 'open';
    this.#proved = true;
    if (caller === undefined) return;
    const service = this.context.door?.enter(caller.service, null) ?? caller.service;
    this.context = { ...this.context, service, caller };
    this.#stopListening = caller.onEnd((error) => this.refuse(error));
  }

  #grants(): Omit<StreamWelcome, 'signature'> {
    const { service, limits, door } = this.context;
    return {
      traces: door?.traces,
      history: service.status().clusterId,
      maxRequests: limits.requests,
      maxMessageBytes: limits.messageBytes,
      sessionWindow: service.settings()['sessionWindow'] ?? 1,
    };
  }

  #welcome(signature: Uint8Array = new Uint8Array(0)): void {
    this.frames.begin(StreamFrame.welcome, 0);
    writeWelcome(this.frames.out, { ...this.#grants(), signature });
    this.frames.end();
    this.sendLeader(this.context.leaderBody());
  }

  #dispatch(type: number, request: number, input: ByteReader, end: number): void {
    switch (type) {
      case StreamFrame.write:
      case StreamFrame.query:
      case StreamFrame.call:
      case StreamFrame.observe:
        this.#requests.start(type, request, input, end);
        return;
      case StreamFrame.credit: {
        const bytes = input.uint();
        finishFrame(input, end);
        this.#requests.credit(request, bytes);
        return;
      }
      case StreamFrame.cancel:
        this.#requests.cancel(request);
        return;
      case StreamFrame.ping:
        this.#sendEmpty(StreamFrame.pong);
        return;
      case StreamFrame.pong:
        return;
      case StreamFrame.hello:
        if (!this.#admitted) throw unknownFrame(type);
        checkHello(input, end);
        this.#welcome();
        return;
      default:
        throw unknownFrame(type);
    }
  }

  /** Tells who leads. */
  sendLeader(body: Uint8Array): void {
    if (this.#state !== 'open') return;
    this.frames.begin(StreamFrame.leader, 0);
    this.frames.out.raw(body);
    this.frames.end();
    this.flushSoon();
  }

  /** Sends an error; with request 0 it is about the connection. */
  sendError(request: number, error: QuorliteError): void {
    this.frames.begin(StreamFrame.error, request);
    writeError(this.frames.out, error);
    this.frames.end();
    this.flushSoon();
  }

  #sendEmpty(type: FrameType): void {
    this.frames.begin(type, 0);
    this.frames.end();
    this.flushSoon();
  }

  /** What is written until pending I/O has had its turn goes out as one message. Never call it amid a frame. */
  flushSoon(): void {
    if (this.frames.length >= this.context.limits.flushBytes) {
      this.#flush();
    } else if (!this.#flushing) {
      this.#flushing = true;
      this.context.platform.timers.soon(() => {
        this.#flushing = false;
        this.#flush();
      });
    }
  }

  #flush(): void {
    if (this.#state === 'closed' || this.frames.length === 0) return;
    this.#link.send(this.frames.take());
    if (this.#link.bufferedBytes <= this.context.limits.stalledBytes) return;
    this.context.logger.warn('client stalled', { remote: this.#remote });
    this.#close('the client is not reading its responses');
  }

  /** Says why, then closes. */
  refuse(error: QuorliteError): void {
    if (this.#state === 'closed') return;
    const { logger, proofs, platform, door } = this.context;
    door?.meter.refused(error);
    const isFlood = proofs?.refusals.take(platform.clock.monotonicMs()) === false;
    logger[isFlood ? 'debug' : 'warn']('client refused', {
      remote: this.#remote,
      code: error.code,
      reason: error.message,
    });
    this.sendError(0, error);
    this.#flush();
    this.#close(error.code);
  }

  /** The node stops: the client is told to go elsewhere, running requests are still answered. */
  drain(): void {
    if (this.#state === 'handshake') {
      this.refuse(new QuorliteError('SHUTTING_DOWN', 'the node is shutting down'));
    } else if (this.#state === 'open') {
      this.#draining = true;
      this.#sendEmpty(StreamFrame.goodbye);
      this.#requests.endFeeds();
      this.leaveWhenIdle();
    }
  }

  /** Closes after the last answer, while draining. */
  leaveWhenIdle(): void {
    if (!(this.#draining || this.#once) || this.#requests.size > 0) return;
    this.context.platform.timers.soon(() => {
      this.#flush();
      this.#close(this.#draining ? 'the node is shutting down' : 'done');
    });
  }

  /** Closes without further ado; running requests are given up. */
  abandon(): void {
    this.#close('the node is shutting down');
  }

  #close(reason: string): void {
    if (this.#state === 'closed') return;
    this.#link.close(reason);
    this.#end();
  }

  #end(): void {
    this.#state = 'closed';
    if (this.#deadline !== 0) this.context.platform.timers.cancel(this.#deadline);
    this.#stopListening?.();
    this.#disconnect?.();
    this.context.closed(this);
    this.#requests.cancelAll();
  }
}

function unknownFrame(type: number): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', `unknown frame type ${type}`);
}
