/** Links over WebSockets that Deno and Bun have accepted, and the upgrades of a node that lead to them. */

import type { Link, LinkEvents } from '../../platform/links.ts';
import { STOPS } from '../../transport/contract.ts';
import { CLOSE_CODE, closedWith, cutReason, GOING_AWAY } from '../close-frame.ts';
import { fromMessage, toMessage } from '../text-messages.ts';
import type { Mount } from './driver.ts';
import { type Endpoint, endpointsOf, judgeUpgrade, type UpgradeOptions } from './upgrade-rules.ts';

/** Code for a message that is larger than its endpoint takes. */
const TOO_BIG = 1009;

/** What all of them have in common; a runtime adds its socket. */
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
  /** Hands a message to the socket, if it is open. */
  protected abstract write(message: Uint8Array<ArrayBuffer> | string): void;
  /** Starts the closing handshake, if the socket is open. */
  protected abstract finish(code: number, reason: string): void;
  /** The other side does not answer: nobody waits for it any longer. */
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
    this.finish(CLOSE_CODE, cutReason(reason));
  }

  limitIncoming(bytes: number | null): void {
    this.#allowed = bytes;
  }

  /** Asks the other side to close, since the node stops; the owner hears of it when it has. */
  leave(): void {
    this.finish(GOING_AWAY, STOPS);
  }

  /** The socket is open. */
  protected opened(): void {
    this.#events = this.#endpoint.accept(this, this.#remote, this.#endpoint.offer);
  }

  /** A message came. */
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

  /** Whether a message is neither too big nor too much before a proof. */
  #admits(bytes: number): boolean {
    this.#received += bytes;
    if (this.#allowed !== null && this.#received > this.#allowed) return false;
    return bytes <= this.#endpoint.messageBytes;
  }

  /** What was buffered has left. */
  drained(): void {
    if (!this.#closed) this.#events?.drained?.();
  }

  /** What the runtime says of an error, told when the socket closes without a reason. */
  protected failed(reason: string): void {
    this.#failure = reason;
  }

  /** The socket is closed. */
  ended(code: number, reason: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#events?.closed(closedWith(code, reason || this.#failure));
  }
}

/** A mount for servers that speak `fetch`. */
export type FetchMount = Mount & Required<Pick<Mount, 'upgrade'>>;

/**
 * Makes it. `accept` answers a request whose upgrade is taken, with what the runtime gave beside the request, and keeps `links`:
 * those that are open.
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
      const endpoint = judgeUpgrade(request, endpoints, options.origins, closing);
      if (endpoint === null || endpoint instanceof Response) return endpoint;
      return accept(request, context, endpoint);
    },
    close() {
      closing = true;
      for (const link of links) if (!link.isPeer) link.leave();
    },
    terminate() {
      for (const link of [...links]) link.abandon();
    },
  };
}
