/**
 * Adds TLS to a server driver. On Deno and Bun the port is then served by Node's HTTP server,
 * because their native servers can neither expose client certificates nor reload their own.
 */
import { dialWebSocket } from '../../client/remote/websocket.ts';
import { addressOfUrl } from '../../config/address.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { servesTls } from '../../config/tls.ts';
import type { Dialer } from '../../platform/links.ts';
import type { Logger } from '../../platform/logger.ts';
import { createWebSocketDialer } from '../node/links.ts';
import { listenNode } from '../node/server.ts';
import type { ServerDriver } from '../servers/driver.ts';
import { createWebDialer } from '../servers/web-dialer.ts';
import { needsCertificate } from './client-auth.ts';
import { secureDial, secureNetwork, socketOptions, webSocketWith } from './dial.ts';
import { type DialOptions, openTls, type Tls } from './tls.ts';

/** Rejects with `CONFIG_INVALID`. */
export async function secureDriver(
  driver: ServerDriver,
  resolved: ResolvedConfig,
  logger: Logger,
): Promise<ServerDriver> {
  const config = resolved.tls!;
  const tls = await openNodeTls(resolved, logger);
  const { authority } = tls.certificates;
  if (authority !== null) logger.info('TLS enabled', { fingerprint: authority.fingerprint });
  // An application's server would admit peers without checking their certificates.
  const ownPortOnly = needsCertificate(config, 'peers') && !config.allowPlain;
  return {
    ...driver,
    certificates: tls.certificates,
    listen: servesTls(config) ? (options) => listenNode({ ...options, tls }) : driver.listen,
    mount: (options) => driver.mount(ownPortOnly ? { ...options, onRaft: undefined } : options),
    createDialer: ({ maxPayload }) => ({
      dial: secureDial(tls, (options) => peerDialer(options, maxPayload).dial),
    }),
    secureNetwork: secureNetwork(tls),
    dialCluster: secureDial(tls, (options) => {
      const webSocket = webSocketWith(() => options);
      return (url, events) => dialWebSocket(webSocket, url, events);
    }),
  };
}

/**
 * Opens a node's TLS, with the host names for its own certificate. Rejects with `CONFIG_INVALID`.
 */
export function openNodeTls(resolved: ResolvedConfig, logger?: Logger): Promise<Tls> {
  const { tls, id, advertise, nodes, listen, observe } = resolved;
  const urls = [advertise, nodes.find((node) => node.id === id)?.url ?? ''];
  const named = urls.filter((url) => url !== '').map((url) => addressOfUrl(url).host);
  // Tunnels and probes connect over loopback.
  const hosts = [...named, listen?.host ?? '', 'localhost', '127.0.0.1', '::1'].filter(
    (host) => !['', '0.0.0.0', '::'].includes(host),
  );
  return openTls(tls!, { logger, hosts, isMember: observe === null && nodes.length > 1 });
}

/** Bun substitutes its own `ws`, which does not expose the underlying socket. */
function peerDialer(options: DialOptions, maxPayload: number): Dialer {
  if (process.versions['bun'] !== undefined) return createWebDialer(webSocketWith(() => options));
  return createWebSocketDialer({ ...socketOptions(options), maxPayload });
}
