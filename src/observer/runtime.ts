/** Builds an observer's client runtime from its platform and a standard WebSocket class. */
import { dialAndProbe } from '../client/remote/probing-dialer.ts';
import type { ClientRuntime } from '../client/remote/runtime.ts';
import type { WebSocketConstructor } from '../client/remote/websocket.ts';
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
    dial: (url, events) => dialAndProbe(webSocket, url, events),
  };
}
