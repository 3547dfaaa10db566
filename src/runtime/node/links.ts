/**
 * WebSocket links on Node, using `ws`.
 *
 * While nothing is buffered, `send` writes to the kernel before it returns: `ws` frames
 * synchronously, and libuv tries the write immediately. A leader relies on this when it sends and
 * then blocks in its own sync (rule D4).
 */

import type { Socket } from 'node:net';
import { type ClientOptions, WebSocket } from 'ws';
import type { Dialer, Link, LinkEvents } from '../../platform/links.ts';
import { QuorliteError } from '../../util/error.ts';
import { requireNetPermission } from '../../util/permissions.ts';
import { plainBytes } from '../buffers.ts';
import { trackClosingSocket } from '../servers/closing.ts';
import { CLOSE_CODE, describeClose, raftEndpoint, truncateReason } from '../websocket.ts';
import { lookUpPeer } from './peer-lookup.ts';
import { unmaskLargeFrames } from './unmask.ts';

/** Timeout of the closing handshake, after which the socket is destroyed. */
const CLOSE_MS = 1_000;

/** Messages up to this size are copied into one frame. */
const SHORT_BYTES = 2048;

/** Options that Raft sockets need on both sides; servers pass them to `new WebSocketServer({ noServer: true, … })`. */
export const RAFT_SOCKET_OPTIONS: {
  readonly perMessageDeflate: false;
  readonly closeTimeout: number;
} = {
  perMessageDeflate: false,
  closeTimeout: CLOSE_MS,
};

/** Deno checks its permissions against the results of its own lookups. */
const DIAL_OPTIONS: object = 'Deno' in globalThis ? {} : { lookup: lookUpPeer };

/**
 * Leaves the mask at zero, which makes `ws` skip masking. Masks stop browser scripts from poisoning
 * proxy caches; between nodes they would only cost a pass over every log entry.
 */
function zeroMask(): void {}

/**
 * Opens links with WebSockets to `URL/raft`.
 *
 * @param options Options of `ws`, such as CAs for `https:` URLs and `maxPayload`.
 */
export function createWebSocketDialer(options: ClientOptions = {}): Dialer {
  return {
    dial(url: string, events: LinkEvents): Link {
      const link = new WebSocketLink();
      link.isDialer = true;
      try {
        requireNetPermission(url);
        const ws = new WebSocket(raftEndpoint(url), {
          ...RAFT_SOCKET_OPTIONS,
          ...DIAL_OPTIONS,
          ...options,
          generateMask: zeroMask,
        });
        ws.once('open', () => {
          link.socket?.setNoDelay(true);
          link.watchSocket();
          events.opened();
        });
        link.bind(ws, null);
        link.listen(events);
      } catch (error) {
        // An invalid URL is reported like any other failed dial.
        setImmediate(() => link.fail(events, error as Error));
      }
      return link;
    },
  };
}

/**
 * A link over an accepted WebSocket. `listen` sets its event handlers. The underlying `socket`
 * allows disconnecting an unauthenticated sender in the middle of a message.
 *
 * @example
 * server.handleUpgrade(request, socket, head, (ws) => {
 *   const link = linkFromWebSocket(ws, socket);
 *   link.listen(transport.accept(link, remote));
 * });
 */
export function linkFromWebSocket(
  ws: WebSocket,
  socket: Socket,
  isText: boolean = false,
): WebSocketLink {
  socket.setNoDelay(true);
  unmaskLargeFrames(socket);
  const link = new WebSocketLink();
  link.framing.binary = !isText;
  link.bind(ws, socket);
  return link;
}

/**
 * Reports the size of the message that `ws` is assembling, to within one read from the socket. Call it before adding
 * other `message` listeners, so that a complete message is not counted twice.
 */
export function watchIncomplete(
  ws: WebSocket,
  socket: Socket,
  report: (bytes: number) => void,
): void {
  let held = 0;
  let hasCompleted = false;
  ws.on('message', () => {
    hasCompleted = true;
    if (held > 0) report((held = 0));
  });
  // `ws` listened first, so it has already emitted the messages that this chunk completes.
  socket.on('data', ({ length }: Buffer) => {
    if (!hasCompleted) report((held += length));
    hasCompleted = false;
  });
}

export class WebSocketLink implements Link {
  socket: Socket | null = null;
  /** Whether messages are sent as binary frames or as UTF-8 text frames. */
  readonly framing: { binary: boolean } = { binary: true };
  /** The side that dialled must mask its frames. */
  isDialer = false;
  #ws: WebSocket | null = null;
  #events: LinkEvents | null = null;
  #limit: number | null = null;
  /** Bytes of the upgrade request, which do not count towards the limit. */
  #readBefore = 0;
  #closed = false;
  #failure = '';

  get bufferedBytes(): number {
    return this.#ws?.bufferedAmount ?? 0;
  }

  bind(ws: WebSocket, socket: Socket | null): void {
    this.#ws = ws;
    this.socket = socket;
    if (socket !== null) this.watchSocket();
    else ws.once('upgrade', (response) => (this.socket = response.socket));
    ws.on('error', (error) => (this.#failure = error.message));
    ws.on('close', (code, reason) => this.#onClose(code, reason.toString()));
  }

  listen(events: LinkEvents): void {
    this.#events = events;
    // `ws` drops messages that have no listener, so this must run in the tick that created the
    // link.
    if (events.receiving && this.#ws && this.socket)
      watchIncomplete(this.#ws, this.socket, (bytes) => events.receiving!(bytes));
    this.#ws?.on('message', (data) => {
      if (!this.#closed) events.message(plainBytes(data as Buffer));
    });
  }

  /** Reports a failed dial. */
  fail(events: LinkEvents, error: Error): void {
    if (this.#closed) return;
    this.#closed = true;
    if (error instanceof QuorliteError && events.refused) events.refused({ detail: error.message });
    else events.closed(error.message);
  }

  /**
   * Watches the underlying socket for drain events, and counts the bytes received before
   * authentication.
   */
  watchSocket(): void {
    const { socket } = this;
    if (socket === null) return;
    socket.on('drain', () => this.#events?.drained?.());
    this.#readBefore = socket.bytesRead;
    if (this.#limit !== null) socket.on('data', this.#countIncoming);
  }

  send(bytes: Uint8Array): void {
    if (this.#closed || this.#ws?.readyState !== WebSocket.OPEN) return;
    if (bytes.length > SHORT_BYTES) this.#ws.send(bytes, this.framing);
    else this.socket!.write(shortFrame(bytes, this.framing.binary, this.isDialer));
  }

  close(reason: string = ''): void {
    if (this.#closed) return;
    this.#closed = true;
    const ws = this.#ws;
    if (ws === null) return;
    if (ws.readyState === WebSocket.OPEN) ws.close(CLOSE_CODE, truncateReason(reason));
    else ws.terminate();
    if (this.isDialer) trackClosingSocket(ws);
  }

  limitIncoming(bytes: number | null): void {
    const { socket } = this;
    if (bytes === null) socket?.off('data', this.#countIncoming);
    else if (this.#limit === null) socket?.on('data', this.#countIncoming);
    this.#limit = bytes;
  }

  readonly #countIncoming = (): void => {
    const { socket } = this;
    if (socket === null || this.#limit === null) return;
    if (socket.bytesRead - this.#readBefore <= this.#limit) return;
    this.#failure = `more than ${this.#limit} bytes before authentication`;
    this.#ws?.terminate();
  };

  #onClose(code: number, reason: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#events?.closed(describeClose(code, reason || this.#failure));
  }
}

/**
 * A whole WebSocket frame, with a zero mask if it has one. One write of it costs less than `ws`, which corks the socket
 * to write a header and a payload. Without compression `ws` queues nothing, so the order of frames is kept.
 */
function shortFrame(bytes: Uint8Array, isBinary: boolean, isMasked: boolean): Buffer {
  const { length } = bytes;
  const header = (length < 126 ? 2 : 4) + (isMasked ? 4 : 0);
  const frame = Buffer.allocUnsafe(header + length);
  frame[0] = isBinary ? 0x82 : 0x81;
  frame[1] = (isMasked ? 0x80 : 0) | Math.min(length, 126);
  if (length >= 126) frame.writeUInt16BE(length, 2);
  if (isMasked) frame.writeUInt32BE(0, header - 4);
  frame.set(bytes, header);
  return frame;
}
