/** Links to other nodes over the web's `WebSocket`. */
import { dialWebSocket, type WebSocketConstructor } from '../../client/remote/websocket.ts';
import type { Dialer } from '../../platform/links.ts';
import { raftEndpoint } from '../raft-endpoint.ts';

/** Opens links to peers with the runtime's own `WebSocket`, as Bun does. */
export function createWebDialer(webSocket: WebSocketConstructor = WebSocket): Dialer {
  return {
    dial(url, events) {
      let endpoint = url;
      try {
        endpoint = raftEndpoint(url);
      } catch {
        // The constructor says what is wrong with it, as a failed dial.
      }
      return dialWebSocket(webSocket, endpoint, events);
    },
  };
}
