/** The runtime of a remote client that has the `tls` option. */
import type { ConnectOptions } from '../../client/remote/remote-client.ts';
import type { ClientRuntime } from '../../client/remote/runtime.ts';
import { webRuntime } from '../../client/remote/web-runtime.ts';
import { dialWebSocket } from '../../client/remote/websocket.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import { secureDial, webSocketWith } from './dial.ts';
import { type DialOptions, openTls } from './tls.ts';

/**
 * Applies the same TLS settings to WebSockets and to the HTTP fallback. Rejects with
 * `CONFIG_INVALID`.
 */
export async function secureRuntime(
  config: ResolvedTls,
  { webSocket }: ConnectOptions,
): Promise<ClientRuntime> {
  const tls = await openTls(config);
  let newest: DialOptions;
  const runtime = webRuntime({
    fetch: tls.fetch,
    webSocket: webSocket === false ? undefined : webSocketWith(() => newest),
  });
  const dial = secureDial(tls, (options) => {
    newest = options;
    return runtime.dial;
  });
  return { ...runtime, dial };
}

/** Dials without the HTTP fallback. Rejects with `CONFIG_INVALID`. */
export async function secureWebSockets(config: ResolvedTls): Promise<ClientRuntime['dial']> {
  return secureDial(await openTls(config), (options) => {
    const webSocket = webSocketWith(() => options);
    return (url, events) => dialWebSocket(webSocket, url, events);
  });
}
