/** Chooses the WebSocket implementation for clients on server runtimes. */
import { WebSocket } from 'ws';
import type { WebSocketConstructor } from '../../client/remote/websocket.ts';

/**
 * Returns the native `WebSocket`, with two exceptions that use `ws`. Node 20 has none. Deno's
 * splits a message over 1 KB in two, and delays the second part until the first is acknowledged,
 * which costs 40 ms.
 */
export function findWebSocket(): WebSocketConstructor {
  const isDeno = process.versions['deno'] !== undefined;
  return isDeno ? WebSocket : (globalThis.WebSocket ?? WebSocket);
}
