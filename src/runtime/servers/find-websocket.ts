/** Chooses the WebSocket implementation for clients on server runtimes. */
import { WebSocket } from 'ws';
import type { WebSocketConstructor } from '../../client/remote/websocket.ts';
import { requireNetPermission } from '../../util/permissions.ts';
import { trackClosingSocket } from './closing.ts';

/**
 * Uses the native `WebSocket`, with two exceptions that use `ws`. Node 20 has none. Deno's
 * splits a message over 1 KB in two, and delays the second part until the first is acknowledged,
 * which costs 40 ms.
 */
export function findWebSocket(): WebSocketConstructor {
  const isDeno = process.versions['deno'] !== undefined;
  const Base = isDeno ? WebSocket : (globalThis.WebSocket ?? WebSocket);
  return managedWebSocket((url) => new Base(url) as WebSocket);
}

/** A class whose sockets come from `open`. It needs Deno's permission first, and `allClosed` waits for its sockets. */
export function managedWebSocket(open: (url: string) => WebSocket): WebSocketConstructor {
  function create(url: string): WebSocket {
    requireNetPermission(url);
    const socket = open(url);
    const close = socket.close.bind(socket);
    socket.close = (code, reason) => {
      close(code, reason);
      trackClosingSocket(socket);
    };
    return socket;
  }
  return create as unknown as WebSocketConstructor;
}
