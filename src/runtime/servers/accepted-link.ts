/** Accepted WebSocket links and upgrade handling, shared by Deno and Bun. */
import type { Link, LinkEvents } from '../../platform/links.ts';
import { NODE_STOPPING } from '../../transport/contract.ts';
import {
  CLOSE_CODE,
  describeClose,
  fromMessage,
  GOING_AWAY,
  toMessage,
  truncateReason,
} from '../websocket.ts';
import type { Mount } from './driver.ts';
import { type Endpoint, endpointsOf, routeUpgrade, type UpgradeOptions } from './upgrade-rules.ts';

/** The close code for an oversized message. */
const TOO_BIG = 1009;

/** The runtime-independent part of a link. Subclasses supply the socket. */
export abstract class AcceptedLink implements Link {
  readonly #endpoint: Endpoint;
  readonly #remote: string;
  #events: LinkEvents | null = null;
  #allowed: number | null = null;
  #received = 0;
  #closed = false;
  #failure = '';

  constructor(endpoint: Endpoint, remote: string) {
    this.#endpoint = endpoint;
    this.#remote = remote;
  }

  abstract readonly bufferedBytes: number;
  /** Sends a message, if the socket is open. */
  protected abstract write(message: Uint8Array<ArrayBuffer> | string): void;
  /** Starts the closing handshake, if the socket is open. */
  protected abstract finish(code: number, reason: string): void;
  /** Drops the connection without waiting for the remote side. */
  abstract abandon(): void;

  get isPeer(): boolean {
    return this.#endpoint.peers;
  }

  send(bytes: Uint8Array): void {
    if (!this.#closed) this.write(toMessage(bytes, this.#endpoint.offer !== undefined));
  }

  close(reason: string = ''): void {
    if (this.#closed) return;
    this.#closed = true;
    this.finish(CLOSE_CODE, truncateReason(reason));
  }

  limitIncoming(bytes: number | null): void {
    this.#allowed = bytes;
  }

  /** Starts the closing handshake for a shutdown. `closed` is emitted when it completes. */
  closeForShutdown(): void {
    this.finish(GOING_AWAY, NODE_STOPPING);
  }

  protected opened(): void {
    this.#events = this.#endpoint.accept(this, this.#remote, this.#endpoint.offer);
  }

  receive(data: unknown): void {
    if (this.#closed) return;
    const bytes = fromMessage(data, this.#endpoint.offer !== undefined);
    if (bytes !== null && this.#admits(bytes.length)) {
      this.#events?.message(bytes);
      return;
    }
    this.#failure = bytes === null ? 'unexpected text message' : 'a message is too big';
    this.finish(bytes === null ? CLOSE_CODE : TOO_BIG, this.#failure);
    this.ended(CLOSE_CODE, '');
  }

  /** Checks the message size limit, and the limit on bytes before authentication. */
  #admits(bytes: number): boolean {
    this.#received += bytes;
    if (this.#allowed !== null && this.#received > this.#allowed) return false;
    return bytes <= this.#endpoint.messageBytes;
  }

  drained(): void {
    if (!this.#closed) this.#events?.drained?.();
  }

  /** Records an error, which is reported if the socket closes without a reason. */
  protected failed(reason: string): void {
    this.#failure = reason;
  }

  ended(code: number, reason: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#events?.closed(describeClose(code, reason || this.#failure));
  }
}

/** A mount for servers with a `fetch` handler. */
export type FetchMount = Mount & Required<Pick<Mount, 'upgrade'>>;

/**
 * `accept` responds to an admitted upgrade, given the second argument of the server's handler. The
 * caller must keep `links` equal to the set of open links.
 */
export function createFetchMount<L extends AcceptedLink>(
  options: UpgradeOptions,
  links: ReadonlySet<L>,
  accept: (request: Request, context: unknown, endpoint: Endpoint) => Response,
): FetchMount {
  const endpoints = endpointsOf(options);
  let closing = false;
  return {
    upgrade(request, context) {
      const endpoint = routeUpgrade(request, endpoints, options.origins, closing);
      if (endpoint === null || endpoint instanceof Response) return endpoint;
      return accept(request, context, endpoint);
    },
    close() {
      closing = true;
      for (const link of links) if (!link.isPeer) link.closeForShutdown();
    },
    terminate() {
      for (const link of [...links]) link.abandon();
    },
  };
}
