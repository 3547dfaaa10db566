/** Peer links over the standard `WebSocket` API. */
import { dialWebSocket, type WebSocketConstructor } from '../../client/remote/websocket.ts';
import type { Dialer } from '../../platform/links.ts';
import { raftEndpoint } from '../websocket.ts';
import { findWebSocket } from './find-websocket.ts';

/** Used on Bun. */
export function createWebDialer(webSocket: WebSocketConstructor = findWebSocket()): Dialer {
  return {
    dial(url, events) {
      let endpoint = url;
      try {
        endpoint = raftEndpoint(url);
      } catch {
        // The WebSocket constructor reports the invalid URL as a failed dial.
      }
      return dialWebSocket(webSocket, endpoint, events);
    },
  };
}
