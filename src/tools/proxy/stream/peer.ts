/**
 * One WebSocket of a relay, with backpressure: a source that fills a socket is paused until the
 * socket drains. Each socket has its own flow layer, so the relay sees whole messages.
 */

import { json } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { LOCAL_RTT_MS } from '../../../client/remote/limits.ts';
import { webClock } from '../../../client/remote/web-clock.ts';
import type { FlowRuntime, LinkStatus } from '../../../flow/contract.ts';
import type { FlowOptions } from '../../../flow/flow.ts';
import { FlowMessage, MAX_RESPONSE_BYTES, MAX_WINDOW_BYTES } from '../../../flow/messages.ts';
import { offersFlow, StreamFlow } from '../../../flow/stream-flow.ts';
import { webCodec } from '../../../flow/web-codec.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../../../util/error.ts';
import type { Problem } from '../../../wire/problem.ts';
import * as StreamFrame from '../../../wire/stream/frames.ts';
import { BUFFERED_BYTES, PROGRESS_MS } from '../limits.ts';
import type { HeaderFields } from '../upstream/connection.ts';
import type { Upstream } from '../upstream/upstream.ts';
import { frameOf } from './frames.ts';

export const FLOW_RUNTIME: FlowRuntime = { ...webClock(), codec: webCodec };

type FlowLimits = Pick<FlowOptions, 'maxBytes' | 'partials' | 'owner'>;

/** Refusals of an upgrade that concern the client's origin or database. */
const FINAL_REFUSALS: readonly string[] = ['FORBIDDEN', 'NOT_FOUND', 'BAD_REQUEST'];

/** What a node must see of the client's upgrade request. */
export interface Upgrade {
  readonly headers: HeaderFields;
  readonly databasePath: string;
}

export interface PeerEvents {
  /** Lets a node's response resume on a later connection. */
  readonly partials?: FlowLimits['partials'];
  /** Reserves memory for incomplete messages. May throw, which closes the socket. */
  reserve?(bytes: number): void;
  /** A large message to or from this peer has progressed on a slow link. */
  progressed?(link: LinkStatus): void;
  /** The socket to a node has opened. */
  opened?(): void;
  /** May throw, which closes the socket. */
  message(bytes: Uint8Array): void;
  /** The last event. */
  ended(error?: QuorliteError): void;
}

export class Peer {
  readonly #socket: WebSocket;
  #events: PeerEvents | null;
  #flow: StreamFlow | null = null;
  /** Set once a client is authenticated, and may start the flow layer. */
  #flowLimits: FlowLimits | null = null;
  #isNode = false;
  /** When the last message before the flow layer was sent. */
  #sentAt = 0;
  #progressAt = -Infinity;
  /** The sources that wait for this socket to drain. */
  readonly #pausedSources: Set<Peer> = new Set();
  /** The number of sockets that this one waits for, and the bytes received meanwhile. */
  #holds = 0;
  #bufferedBytes = 0;

  constructor(socket: WebSocket, events: PeerEvents) {
    this.#socket = socket;
    this.#events = events;
    socket.on('error', () => this.#end());
    socket.on('close', () =>
      this.#flow ? this.#flow.afterDelivery(() => this.#end()) : this.#end(),
    );
    socket.on('message', (data: Buffer) => this.#guarded(() => this.#receive(data)));
  }

  /** Describes a transfer between the proxy and a node, which a client cannot see, for its timeouts and errors. */
  reportProgress({ rttMs, bytesPerSecond }: LinkStatus): void {
    this.#flow?.send(
      frameOf(StreamFrame.waiting, 0, (out) => {
        out.uint(Math.round(rttMs));
        out.uint(bytesPerSecond ?? 0);
      }),
    );
  }

  allowFlow(limits: FlowLimits): void {
    this.#flowLimits = limits;
  }

  #receive(data: Buffer): void {
    if (this.#events === null) return;
    if (this.#isNode && data[0] === StreamFrame.welcome && offersFlow(data))
      this.#flow ??= this.#startFlow({
        maxBytes: MAX_RESPONSE_BYTES,
        partials: this.#events.partials,
        owner: this.#socket.url,
      });
    if (this.#flowLimits && data[0] === FlowMessage.start)
      this.#flow ??= this.#startFlow(this.#flowLimits);
    if (this.#flow === null) this.#events.message(data);
    else this.#flow.receive(data);
  }

  #startFlow(limits: FlowLimits): StreamFlow {
    const events = this.#events!;
    return new StreamFlow({
      ...limits,
      link: { send: (bytes) => this.#write(bytes) },
      runtime: FLOW_RUNTIME,
      rttMs: performance.now() - this.#sentAt,
      events: {
        message: (bytes) => this.#guarded(() => this.#deliver(bytes)),
        ...(events.reserve && { reserve: (bytes) => events.reserve!(bytes) }),
        progressed: () => this.#progressed(),
        failed: (error) => this.#end(error),
      },
    });
  }

  /** Urgent messages ignore the window, so a source that keeps sending is paused after all. */
  #deliver(message: Uint8Array): void {
    if (this.#holds > 0) this.#bufferedBytes += message.length;
    if (this.#bufferedBytes > 2 * MAX_WINDOW_BYTES) this.#socket.pause();
    this.#events?.message(message);
  }

  #progressed(): void {
    // Acknowledgements pile up for a peer that sends but does not read.
    if (this.#socket.bufferedAmount > 2 * MAX_WINDOW_BYTES) this.#hold(this);
    this.#release();
    const link = this.#flow!.status;
    const { progressAt, bytesPerSecond, rttMs } = link;
    const isFast = bytesPerSecond === null && rttMs <= LOCAL_RTT_MS;
    if (isFast || progressAt <= this.#progressAt + PROGRESS_MS) return;
    this.#progressAt = progressAt;
    this.#events?.progressed?.(link);
  }

  #guarded(run: () => void): void {
    try {
      run();
    } catch (error) {
      const { message } = asQuorliteError(error);
      this.#end(badRequest(`a message is malformed: ${message}`));
    }
  }

  /** Connects to a node on behalf of a client, and sends that client's `hello`. */
  static dial(
    node: Upstream,
    { headers, databasePath }: Upgrade,
    hello: Uint8Array,
    events: PeerEvents,
  ): Peer {
    const socket = node.dial(headers, databasePath);
    const peer = new Peer(socket, events);
    peer.#isNode = true;
    const cut = (): void => peer.#end();
    node.inFlight.add(cut);
    socket.once('close', () => node.inFlight.delete(cut));
    socket.once('open', () => {
      socket.send(hello);
      events.opened?.();
    });
    socket.once('unexpected-response', async (_, response) => {
      const problem = (await json(response).catch(() => null)) as Problem | null;
      if (!problem || !FINAL_REFUSALS.includes(problem.code)) peer.#end();
      else peer.#end(new QuorliteError(problem.code, problem.detail, { hint: problem.hint }));
    });
    return peer;
  }

  send(message: Uint8Array, source?: Peer): void {
    if (this.#socket.readyState !== WebSocket.OPEN) return;
    if (this.#flow === null) {
      this.#sentAt = performance.now();
      this.#write(message);
    } else this.#flow.send(message);
    if (source !== undefined && this.#isFull) this.#hold(source);
  }

  /** Drops what is still queued for a request. */
  cancel(request: number): void {
    this.#flow?.cancel(request);
  }

  #write(bytes: Uint8Array): void {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(bytes, this.#release);
  }

  get #isFull(): boolean {
    return this.#socket.bufferedAmount + (this.#flow?.sender.queuedBytes ?? 0) >= BUFFERED_BYTES;
  }

  /** A paused socket would also stop the acknowledgements and small calls of the flow layer. */
  #hold(source: Peer): void {
    if (this.#pausedSources.has(source)) return;
    this.#pausedSources.add(source);
    source.#holds++;
    if (source.#flow === null) source.#socket.pause();
    else source.#flow.hold(true);
  }

  readonly #release = (): void => {
    if (this.#pausedSources.size === 0 || (this.#isFull && this.#events !== null)) return;
    for (const source of this.#pausedSources) {
      if (--source.#holds > 0) continue;
      source.#bufferedBytes = 0;
      source.#flow?.hold(false);
      source.#socket.resume();
    }
    this.#pausedSources.clear();
  };

  /** Closes after the queued messages, without emitting `ended`. */
  close(): void {
    this.#events = null;
    this.#flow?.sender.flush();
    this.#flow?.close();
    this.#release();
    this.#socket.close();
  }

  #end(error?: QuorliteError): void {
    const events = this.#events;
    this.#events = null;
    events?.ended(error);
    this.close();
  }
}
