/** Builds an observer's client runtime from its platform and a standard WebSocket class. */
import type { ClientRuntime } from '../client/remote/runtime.ts';
import { dialWebSocket, type WebSocketConstructor } from '../client/remote/websocket.ts';
import type { Platform } from '../platform/contract.ts';

export function observerRuntime(
  platform: Platform,
  webSocket: WebSocketConstructor,
): ClientRuntime {
  return {
    monotonicMs: () => platform.clock.monotonicMs(),
    timers: platform.timers,
    entropy: platform.entropy,
    codec: platform.codec,
    dial: (url, events) => dialWebSocket(webSocket, url, events),
  };
}
