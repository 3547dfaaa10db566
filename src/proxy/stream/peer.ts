/**
 * One WebSocket of a relay, with backpressure: a source that fills a socket is paused until the
 * socket drains.
 */

import { json } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import type { Problem } from '../../api/problem.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { BUFFERED_BYTES } from '../limits.ts';
import type { HeaderFields } from '../upstream/response-parser.ts';
import type { Upstream } from '../upstream/upstream.ts';

export interface PeerEvents {
  /** May throw, which closes the socket. */
  message(bytes: Uint8Array): void;
  /** The last event. */
  ended(error?: QuorliteError): void;
}

export class Peer {
  readonly #socket: WebSocket;
  #events: PeerEvents | null;
  /** The number of pending sends that keep this socket paused. */
  #holds = 0;

  constructor(socket: WebSocket, events: PeerEvents) {
    this.#socket = socket;
    this.#events = events;
    socket.on('error', () => this.#end()).on('close', () => this.#end());
    socket.on('message', (data: Buffer) => {
      try {
        this.#events?.message(data);
      } catch (error) {
        const { message } = asQuorliteError(error);
        this.#end(new QuorliteError('BAD_REQUEST', `a message is malformed: ${message}`));
      }
    });
  }

  /** Connects to a node on behalf of a client, and sends that client's `hello`. */
  static dial(node: Upstream, headers: HeaderFields, hello: Uint8Array, events: PeerEvents): Peer {
    const socket = node.dial(headers);
    const peer = new Peer(socket, events);
    const cut = (): void => peer.#end();
    node.inFlight.add(cut);
    socket.once('close', () => node.inFlight.delete(cut));
    socket.once('open', () => socket.send(hello));
    socket.once('unexpected-response', async (_, response) => {
      const problem = (await json(response).catch(() => null)) as Problem | null;
      if (problem?.code !== 'FORBIDDEN') peer.#end();
      else peer.#end(new QuorliteError(problem.code, problem.detail, { hint: problem.hint }));
    });
    return peer;
  }

  send(message: Uint8Array, source?: Peer): void {
    const socket = this.#socket;
    if (socket.readyState !== WebSocket.OPEN) return;
    if (source === undefined || socket.bufferedAmount + message.length < BUFFERED_BYTES) {
      socket.send(message);
      return;
    }
    if (source.#holds++ === 0) source.#socket.pause();
    socket.send(message, () => {
      if (--source.#holds === 0) source.#socket.resume();
    });
  }

  /** Closes after the queued messages, without emitting `ended`. */
  close(): void {
    this.#events = null;
    this.#socket.close();
  }

  #end(error?: QuorliteError): void {
    const events = this.#events;
    this.#events = null;
    events?.ended(error);
    this.close();
  }
}
