/**
 * WebSockets on Bun: how long their messages may be, and how much may wait in one. Who is let in:
 * `../servers/upgrade-rules.ts`.
 */
import { QuorliteError } from '../../wire/error.ts';
import { AcceptedLink, createFetchMount, type FetchMount } from '../servers/accepted-link.ts';
import { endpointsOf, type UpgradeOptions } from '../servers/upgrade-rules.ts';
import type { BunServer, BunSocket, BunSocketHandlers } from './api.ts';

/** Upgrades of one node on Bun. */
export interface BunMount extends FetchMount {
  readonly websocket: BunSocketHandlers<BunLink>;
}

/** Bytes that Bun may buffer for one socket before it drops messages: those above decide, not Bun. */
const BACKPRESSURE_BYTES = 2 ** 31 - 1;
const OPEN = 1;

/** Makes the mount: `upgrade` takes what `Bun.serve` hands to `fetch`, and `websocket` goes beside it. */
export function createBunMount(options: UpgradeOptions): BunMount {
  const endpoints = [...endpointsOf(options).values()];
  const links = new Set<BunLink>();
  const websocket: BunSocketHandlers<BunLink> = {
    // One bound for all endpoints: each link knows its own.
    maxPayloadLength: Math.max(1, ...endpoints.map((one) => one.messageBytes)),
    backpressureLimit: BACKPRESSURE_BYTES,
    closeOnBackpressureLimit: false,
    // No pings of Bun's own: the protocols have theirs, and a stalled loop is no dead one.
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
    // Bun has answered; it takes no notice of this one.
    return new Response(null);
  });
  return { ...mount, websocket };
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

/** A link over an accepted socket, which tells the link what happens. */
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
    // A message that is lost breaks the promise of a link: its order.
    if (this.#socket.send(message) === 0 && message.length > 0) this.abandon();
  }

  protected finish(code: number, reason: string): void {
    if (this.#socket?.readyState === OPEN) this.#socket.close(code, reason);
  }

  abandon(): void {
    this.#socket?.terminate();
  }

  /** Bun tells of every part that has left; the owner hears when all of it has. */
  override drained(): void {
    if (this.bufferedBytes === 0) super.drained();
  }
}
