/** Adapts a standard `WebSocket` to the `Link` interface. */
import type { Link, LinkEvents } from '../../platform/links.ts';
import { QuorliteError } from '../../util/error.ts';
import type { ClientLinkEvents, NodeProblem } from './runtime.ts';

/**
 * The subset of the standard `WebSocket` that is used here. The `ws` package also implements it.
 */
export interface WebSocketLike {
  binaryType: string;
  /** Missing in Workers. */
  readonly bufferedAmount?: number;
  send(data: Uint8Array): void;
  close(code?: number, reason?: string): void;
  onopen: ((event: never) => void) | null;
  onmessage: ((event: never) => void) | null;
  onerror: ((event: never) => void) | null;
  onclose: ((event: never) => void) | null;
}

/**
 * The constructor of a standard WebSocket, or of a compatible one such as that of the `ws` package.
 */
export type WebSocketConstructor = new (url: string) => unknown;

const NORMAL = 1000;

/**
 * Never throws. An exception of the constructor is reported through `refused` if it is a `QuorliteError`, and otherwise
 * through `threw`. Both fall back to `closed`.
 */
export function dialWebSocket(
  socketConstructor: WebSocketConstructor,
  url: string,
  events: LinkEvents & Pick<ClientLinkEvents, 'threw'>,
): Link {
  let socket: WebSocketLike;
  let isOpen = false;
  let over = false;
  let problem = '';
  function end(reason: string): void {
    if (over) return;
    over = true;
    events.closed(reason);
  }
  try {
    socket = new socketConstructor(url) as WebSocketLike;
  } catch (error) {
    queueMicrotask(() => {
      if (error instanceof QuorliteError && events.refused) {
        const problem: NodeProblem = { code: error.code, detail: error.message };
        if (!over) events.refused(problem);
      } else if (events.threw === undefined)
        end(error instanceof Error ? error.message : String(error));
      else if (!over) events.threw(error);
    });
    return {
      send() {},
      bufferedBytes: 0,
      close() {
        over = true;
      },
    };
  }
  socket.binaryType = 'arraybuffer';
  socket.onopen = () => {
    isOpen = true;
    if (!over) events.opened();
  };
  socket.onmessage = ({ data }: { readonly data: unknown }) => {
    if (over) return;
    if (data instanceof ArrayBuffer) events.message(new Uint8Array(data));
    else refuse('its WebSocket sends text messages');
  };
  socket.onerror = (event: { readonly message?: unknown }) => {
    if (typeof event.message === 'string') problem = event.message;
  };
  socket.onclose = ({ code, reason }: { readonly code: number; readonly reason: string }) =>
    end(reason || problem || (isOpen ? `closed with code ${code}` : 'connection refused'));

  /** The server is not a Quorlite node. */
  function refuse(detail: string): void {
    close(detail);
    if (events.refused) events.refused({ detail });
    else events.closed(detail);
  }

  function close(reason: string = ''): void {
    if (over) return;
    over = true;
    socket.close(NORMAL, reason.slice(0, 120));
  }

  return {
    send(bytes) {
      if (isOpen && !over) socket.send(bytes);
    },
    get bufferedBytes() {
      return socket.bufferedAmount ?? 0;
    },
    close,
  };
}
