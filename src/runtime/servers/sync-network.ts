/** The network of a shared device on a server runtime. */
import type { SyncNetwork } from '../../offline/shared/http-link.ts';
import type { ServerDriver } from './driver.ts';
import { findWebSocket } from './find-websocket.ts';

export function syncNetwork(
  driver: Pick<ServerDriver, 'dialCluster' | 'secureNetwork'>,
): SyncNetwork {
  return (
    driver.secureNetwork ?? {
      fetch: globalThis.fetch,
      openSocket: (url, protocols) => new (findWebSocket(protocols))(url),
    }
  );
}
