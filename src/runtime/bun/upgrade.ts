/**
 * WebSocket upgrades and links on Bun. The admission rules are in `../servers/upgrade-rules.ts`.
 */
import { QuorliteError } from '../../util/error.ts';
import { AcceptedLink, createFetchMount, type FetchMount } from '../servers/accepted-link.ts';
import { endpointsOf, type UpgradeOptions } from '../servers/upgrade-rules.ts';
import type { BunServer, BunSocket, BunSocketHandlers } from './api.ts';
import { disableIdleTimeout } from './idle-timeout.ts';

export interface BunMount extends FetchMount {
  readonly websocket: BunSocketHandlers<BunLink>;
}

/**
 * Bun drops messages beyond this buffer size. It is set to the maximum, because higher layers apply
 * backpressure.
 */
const BACKPRESSURE_BYTES = 2 ** 31 - 1;
const OPEN = 1;

/**
 * `upgrade` takes the arguments of the `fetch` handler of `Bun.serve`, and `websocket` is its
 * option of that name.
 */
export function createBunMount(options: UpgradeOptions): BunMount {
  const endpoints = [...endpointsOf(options).values()];
  const links = new Set<BunLink>();
  const websocket: BunSocketHandlers<BunLink> = {
    // Bun has one limit for all endpoints. Each link enforces its own.
    maxPayloadLength: Math.max(1, ...endpoints.map((one) => one.messageBytes)),
    backpressureLimit: BACKPRESSURE_BYTES,
    closeOnBackpressureLimit: false,
    // The protocols have their own pings, and Bun's would mistake a stalled event loop for a dead
    // peer.
    idleTimeout: 0,
    sendPings: false,
    perMessageDeflate: false,
    open(socket) {
      socket.binaryType = 'uint8array';
      links.add(socket.data);
      socket.data.open(socket);
    },
    message: (socket, data) => socket.data.receive(data),
    drain: (socket) => socket.data.drained(),
    close(socket, code, reason) {
      links.delete(socket.data);
      socket.data.ended(code, reason);
    },
  };

  const mount = createFetchMount(options, links, (request, given, endpoint) => {
    const server = serverOf(given);
    const address = server.requestIP(request);
    const remote = address === null ? '' : `${address.address}:${address.port}`;
    const protocol = endpoint.offer?.protocol;
    const chosen = protocol && { headers: { 'sec-websocket-protocol': protocol } };
    server.upgrade(request, { data: new BunLink(endpoint, remote), ...chosen });
    // Bun has already responded, and ignores this response.
    return new Response(null);
  });
  return {
    ...mount,
    websocket,
    upgrade(request, server) {
      const upgraded = mount.upgrade(request, server);
      // Every request to the node passes here, on its own port and in an application's server.
      if (upgraded === null) disableIdleTimeout(request, server);
      return upgraded;
    },
  };
}

function serverOf(given: unknown): BunServer {
  const server = given as BunServer | null | undefined;
  if (typeof server?.upgrade === 'function') return server;
  throw new QuorliteError(
    'NOT_SUPPORTED',
    "a WebSocket upgrade needs Bun's server as the second argument of node.fetch",
    {
      hint: 'Bun.serve({ fetch: (request, server) => node.fetch(request, server), websocket: node.websocket })',
    },
  );
}

/** A link over an accepted socket. The mount's handlers forward the socket's events to it. */
export class BunLink extends AcceptedLink {
  #socket: BunSocket<BunLink> | null = null;

  get bufferedBytes(): number {
    return this.#socket?.getBufferedAmount() ?? 0;
  }

  open(socket: BunSocket<BunLink>): void {
    this.#socket = socket;
    this.opened();
  }

  protected write(message: Uint8Array | string): void {
    if (this.#socket?.readyState !== OPEN) return;
    // A dropped message would break the link's ordering guarantee.
    if (this.#socket.send(message) === 0 && message.length > 0) this.abandon();
  }

  protected finish(code: number, reason: string): void {
    if (this.#socket?.readyState === OPEN) this.#socket.close(code, reason);
  }

  abandon(): void {
    this.#socket?.terminate();
  }

  /** Bun reports every partial drain. Only a complete one is forwarded. */
  override drained(): void {
    if (this.bufferedBytes === 0) super.drained();
  }
}
