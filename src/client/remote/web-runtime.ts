/** The runtime of remote clients in browsers, Deno, Bun, workers and Node. */

import { webCodec } from '../../flow/web-codec.ts';
import { portableTimeZone } from '../../util/time-zone.ts';
import { requireApis } from '../web-apis.ts';
import type { ClientRuntime } from './runtime.ts';
import { webClock } from './web-clock.ts';
import { createWebDialer } from './web-dialer.ts';
import type { WebSocketConstructor } from './websocket.ts';

export interface WebRuntimeOptions {
  /** Undefined selects HTTP only. */
  readonly webSocket: WebSocketConstructor | undefined;
  /** Default: the global one. */
  readonly fetch?: typeof fetch | undefined;
}

export function webRuntime(options: WebRuntimeOptions): ClientRuntime {
  requireApis(['crypto.getRandomValues']);
  const { webSocket, fetch = globalThis.fetch } = options;
  const clock = webClock();
  const timeZone = portableTimeZone();
  const dial = createWebDialer({ webSocket, fetch, timeZone, ...clock });
  return { ...clock, codec: webCodec, timeZone, dial };
}
