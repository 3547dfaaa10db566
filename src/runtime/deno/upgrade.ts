/** WebSockets on Deno: by which address a client is known, and how long a request over one may be there. */
import { GOING_AWAY } from '../close-frame.ts';
import { AcceptedLink, createFetchMount, type FetchMount } from '../servers/accepted-link.ts';
import type { Endpoint, UpgradeOptions } from '../servers/upgrade-rules.ts';
import { type DenoAddress, denoApi } from './api.ts';

/** Deno ends a WebSocket that it accepted with a message of 64 MiB, its header included. */
export const MESSAGE_BYTES: number = 64 * 1024 * 1024 - 1024;

/** Makes the mount: `upgrade` takes what `Deno.serve` hands to its handler. */
export function createDenoMount(options: UpgradeOptions): FetchMount {
  const links = new Set<DenoLink>();
  return createFetchMount(options, links, (request, info, endpoint) => {
    // Deno does not tell it any more once the request is upgraded.
    const remote = remoteOf(info);
    const protocol = endpoint.offer?.protocol;
    if (protocol !== undefined) offerOnly(request, protocol);
    // No pings of Deno's own: the protocols have theirs, and a stalled loop is no dead one.
    const { socket, response } = denoApi().upgradeWebSocket(request, {
      idleTimeout: 0,
      protocol,
    });
    links.add(new DenoLink(socket, endpoint, remote, links));
    return response;
  });
}

/** Deno finds a subprotocol only in a list with a blank behind each comma, which `ws` does not send. */
function offerOnly(request: Request, protocol: string): void {
  const headers = new Headers(request.headers);
  headers.set('sec-websocket-protocol', protocol);
  Object.defineProperty(request, 'headers', { value: headers });
}

/** `address:port`, for the log; '' when a framework in between keeps it to itself. */
function remoteOf(info: unknown): string {
  const address = (info as { readonly remoteAddr?: DenoAddress } | null | undefined)?.remoteAddr;
  return address === undefined ? '' : `${address.hostname}:${address.port}`;
}

/** A link over an accepted socket. Deno does not tell when one has drained: `bufferedBytes` is polled. */
class DenoLink extends AcceptedLink {
  readonly #socket: WebSocket;
  readonly #links: Set<DenoLink>;

  constructor(socket: WebSocket, endpoint: Endpoint, remote: string, links: Set<DenoLink>) {
    super(endpoint, remote);
    this.#socket = socket;
    this.#links = links;
    socket.binaryType = 'arraybuffer';
    socket.onopen = () => this.opened();
    socket.onmessage = ({ data }) => this.receive(data);
    socket.onerror = (event) => {
      this.failed((event as Event & { readonly message?: string }).message ?? '');
    };
    socket.onclose = ({ code, reason }) => this.ended(code, reason);
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount;
  }

  protected write(message: Uint8Array<ArrayBuffer> | string): void {
    if (this.#socket.readyState !== WebSocket.OPEN) return;
    this.#socket.send(message);
  }

  protected finish(code: number, reason: string): void {
    if (this.#socket.readyState <= WebSocket.OPEN) this.#socket.close(code, reason);
  }

  abandon(): void {
    this.leave();
    this.ended(GOING_AWAY, 'the peer did not close the connection');
  }

  override ended(code: number, reason: string): void {
    this.#links.delete(this);
    super.ended(code, reason);
  }
}
