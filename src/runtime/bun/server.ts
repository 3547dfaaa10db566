/** The HTTP server on Bun: one port for the API and the WebSockets of clients and peers. */

import { formatHostPort } from '../../config/address.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { problemResponse } from '../../wire/problem.ts';
import {
  boundServer,
  closeWithin,
  explainBind,
  type ListenOptions,
  type NodeServer,
  peersOnlyResponse,
  refuseHeadersMs,
  requireSecrets,
} from '../servers/listening.ts';
import { environmentOf } from '../servers/request-connection.ts';
import { noEndpointResponse, offersWebSocket } from '../servers/upgrade-rules.ts';
import { type BunServer, bunApi } from './api.ts';
import { type BunMount, createBunMount } from './upgrade.ts';

/**
 * Slightly longer than the usual idle timeout of proxies, so that they never reuse a closed
 * connection.
 */
const KEEP_ALIVE_S = 65;

/**
 * Binds the port. Rejects with `CONFIG_INVALID` if it is in use or not permitted, or if Bun cannot
 * enforce a limit.
 */
export async function listenBun(options: ListenOptions): Promise<NodeServer> {
  const { host, secrets, limits = DEFAULT_LIMITS } = options;
  requireSecrets(host, secrets);
  refuseHeadersMs(limits, 'Bun');
  const mount = createBunMount(options);
  const server = bind(options, mount);
  return boundServer(host, server.port, () =>
    closeWithin(limits.shutdownMs, mount, {
      stop: () => server.stop(false),
      cut: () => void server.stop(true),
    }),
  );
}

function bind(options: ListenOptions, mount: BunMount): BunServer {
  const { host, port, app } = options;

  function handle(request: Request, server: BunServer): Response | Promise<Response> {
    const upgraded = mount.upgrade(request, server);
    if (upgraded !== null) return upgraded;
    if (offersWebSocket(request.headers.get('upgrade'))) return noEndpointResponse();
    if (app === undefined) return peersOnlyResponse();
    return app.fetch(request, environmentOf(request, server));
  }

  try {
    return bunApi().serve({
      hostname: host,
      port,
      // In a worker of `node:cluster`, the default would share the port with other workers.
      reusePort: false,
      development: false,
      idleTimeout: KEEP_ALIVE_S,
      // The API limits bodies itself, with its own error.
      maxRequestBodySize: Number.MAX_SAFE_INTEGER,
      fetch: handle,
      error: (error) => problemResponse(asQuorliteError(error, 'unknown')),
      websocket: mount.websocket,
    });
  } catch (error) {
    if (error instanceof QuorliteError) throw error;
    const { code, message } = error as Error & { readonly code?: string };
    throw explainBind({ code, message }, formatHostPort({ host, port }));
  }
}
