/** The connections of a process to the owner of its data directory. */
import { portableTimeZone } from '../../../wasm/time-zone.ts';
import type { ClientRuntime } from '../../client/remote/runtime.ts';
import { webClock } from '../../client/remote/web-clock.ts';
import { dialWebSocket } from '../../client/remote/websocket.ts';
import { resolveTls } from '../../config/tls.ts';
import type { TlsConfig } from '../../config/tls-config.ts';
import { credentialsOf } from './credentials.ts';
import { findWebSocket } from './find-websocket.ts';
import { type DirectoryConfig, type OwnerAddress, readAddress } from './shared-directory.ts';

type Dial = ClientRuntime['dial'];

/**
 * Dials the directory's current owner, whose port changes if another program has taken the old one. It has no fallback
 * to HTTP, which would send the secret to that program.
 */
export async function ownerRuntime(
  config: DirectoryConfig,
  first: OwnerAddress,
): Promise<ClientRuntime> {
  const { tls } = credentialsOf(config);
  const dial = tls === undefined ? plainDial() : await tlsDial(tls);
  return {
    ...webClock(),
    timeZone: portableTimeZone(),
    dial(url, events) {
      const target = new URL(url);
      if (tls === undefined && first.urls.length === 1)
        target.port = String((readAddress(config.dataDir) ?? first).port);
      return dial(target.href, events);
    },
  };
}

function plainDial(): Dial {
  const webSocket = findWebSocket();
  return (url, events) => dialWebSocket(webSocket, url, events);
}

async function tlsDial(config: TlsConfig): Promise<Dial> {
  const { secureWebSockets } = await import('../tls/client.ts');
  return secureWebSockets(resolveTls(config));
}
