/** WebSocket upgrades and links on Deno. */

import { AcceptedLink, createFetchMount, type FetchMount } from '../servers/accepted-link.ts';
import type { Endpoint, UpgradeOptions } from '../servers/upgrade-rules.ts';
import { GOING_AWAY } from '../websocket.ts';
import { type DenoAddress, denoApi } from './api.ts';

/** Deno closes an accepted WebSocket on a message of 64 MiB, including its header. */
export const MESSAGE_BYTES: number = 64 * 1024 * 1024 - 1024;

/** `upgrade` takes the arguments of the `Deno.serve` handler. */
export function createDenoMount(options: UpgradeOptions): FetchMount {
  const links = new Set<DenoLink>();
  return createFetchMount(options, links, (request, info, endpoint) => {
    // The address is unavailable after the upgrade.
    const remote = remoteOf(info);
    const protocol = endpoint.offer?.protocol;
    if (protocol !== undefined) offerOnly(request, protocol);
    // The protocols have their own pings, and Deno's would mistake a stalled event loop for a dead
    // peer.
    const { socket, response } = denoApi().upgradeWebSocket(request, {
      idleTimeout: 0,
      protocol,
    });
    links.add(new DenoLink(socket, endpoint, remote, links));
    return response;
  });
}

/**
 * Deno parses a subprotocol list only if each comma is followed by a space, which `ws` does not
 * send.
 */
function offerOnly(request: Request, protocol: string): void {
  const headers = new Headers(request.headers);
  headers.set('sec-websocket-protocol', protocol);
  Object.defineProperty(request, 'headers', { value: headers });
}

/** `address:port` for the log, or '' if a framework does not pass it on. */
function remoteOf(info: unknown): string {
  const address = (info as { readonly remoteAddr?: DenoAddress } | null | undefined)?.remoteAddr;
  return address === undefined ? '' : `${address.hostname}:${address.port}`;
}

/** A link over an accepted socket. Deno has no drain event. */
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
    this.closeForShutdown();
    this.ended(GOING_AWAY, 'the peer did not close the connection');
  }

  override ended(code: number, reason: string): void {
    this.#links.delete(this);
    super.ended(code, reason);
  }
}
