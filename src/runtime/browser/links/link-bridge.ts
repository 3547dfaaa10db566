/**
 * Relays a custom transport from a web page to its worker, because workers lack WebRTC. Each link
 * uses its own `MessagePort`. Bytes that are buffered in the page also count as buffered in the
 * worker.
 */
import type { Link, LinkEvents } from '../../../platform/links.ts';
import type { BroughtLinks, OpenLinks } from './custom-links.ts';
import { ACK_BYTES, type LinkMessage, MessageLink } from './message-link.ts';
import type { AcceptLink } from './tab-links.ts';

/** Requests from the worker to the page. */
export type LinksRequest =
  | { readonly type: 'openLinks'; readonly self: string }
  | { readonly type: 'dialLink'; readonly url: string; readonly port: MessagePort }
  | { readonly type: 'closeLinks' };

/** Notifies the worker of an incoming link. */
export interface IncomingLink {
  readonly type: 'acceptLink';
  readonly port: MessagePort;
  readonly remote: string;
}

type BridgeMessage = LinkMessage | { readonly kind: 'limit'; readonly bytes: number | null };

/** The worker's side of the relay. */
export class PageLinks implements BroughtLinks {
  readonly suffix: string;
  readonly #post: (message: LinksRequest, transfer: Transferable[]) => void;
  #accept: AcceptLink | null = null;

  constructor(suffix: string, post: (message: LinksRequest, transfer: Transferable[]) => void) {
    this.suffix = suffix;
    this.#post = post;
  }

  open(self: string, accept: AcceptLink): OpenLinks {
    this.#accept = accept;
    this.#post({ type: 'openLinks', self }, []);
    return {
      dial: (url, events) => {
        const { port1, port2 } = new MessageChannel();
        const link = overPort(port1, false, () => events);
        this.#post({ type: 'dialLink', url, port: port2 }, [port2]);
        return link;
      },
      close: () => {
        this.#accept = null;
        this.#post({ type: 'closeLinks' }, []);
      },
    };
  }

  accept({ port, remote }: IncomingLink): void {
    const accept = this.#accept;
    if (accept === null) port.postMessage({ kind: 'close', reason: 'the node is stopped' });
    else overPort(port, true, (link) => accept(link, remote));
  }
}

/** The page's side of the relay. */
export class LinksForWorker {
  readonly #links: BroughtLinks;
  readonly #post: (message: IncomingLink, transfer: Transferable[]) => void;
  #open: OpenLinks | null = null;

  constructor(
    links: BroughtLinks,
    post: (message: IncomingLink, transfer: Transferable[]) => void,
  ) {
    this.#links = links;
    this.#post = post;
  }

  /** Throws if the transport cannot be opened. */
  take(request: LinksRequest): void {
    switch (request.type) {
      case 'openLinks':
        this.#open = this.#links.open(request.self, (link, remote) => {
          const { port1, port2 } = new MessageChannel();
          this.#post({ type: 'acceptLink', port: port2, remote }, [port2]);
          const bridge = new Bridge(port1);
          bridge.carry(link);
          return bridge;
        });
        return;
      case 'dialLink': {
        const bridge = new Bridge(request.port);
        if (this.#open === null) bridge.closed('the links are closed');
        else bridge.carry(this.#open.dial(request.url, bridge));
        return;
      }
      case 'closeLinks':
        this.close();
    }
  }

  close(): void {
    this.#open?.close();
    this.#open = null;
  }
}

/** The worker's end of one link. */
function overPort(port: MessagePort, open: boolean, listen: (link: Link) => LinkEvents): Link {
  const messages = new MessageLink({
    open,
    post: (message) => port.postMessage(message),
    ended: () => setTimeout(() => port.close(), 0),
  });
  const link: Link = {
    send: (bytes) => messages.send(bytes),
    get bufferedBytes() {
      return messages.bufferedBytes;
    },
    close: (reason) => messages.close(reason),
    limitIncoming: (bytes) => port.postMessage({ kind: 'limit', bytes } satisfies BridgeMessage),
  };
  messages.events = listen(link);
  port.onmessage = ({ data }: MessageEvent<LinkMessage>) => messages.receive(data);
  return link;
}

/**
 * The page's end of one link. It forwards the link's events to the worker, and the worker's
 * messages to the link.
 */
class Bridge implements LinkEvents {
  readonly #port: MessagePort;
  #link: Link | null = null;
  /** Bytes received from the worker and not yet acknowledged. */
  #unacknowledged = 0;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  carry(link: Link): void {
    this.#link = link;
    this.#port.onmessage = ({ data }: MessageEvent<BridgeMessage>) => this.#receive(data);
  }

  opened(): void {
    this.#post({ kind: 'opened' });
  }

  message(bytes: Uint8Array): void {
    // A structured clone of a view copies its whole buffer.
    const whole = bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice();
    this.#post({ kind: 'data', bytes: whole });
  }

  drained(): void {
    this.#acknowledge();
  }

  closed(reason: string): void {
    this.#post({ kind: 'close', reason });
    setTimeout(() => this.#port.close(), 0);
  }

  #receive(message: BridgeMessage): void {
    const link = this.#link!;
    switch (message.kind) {
      case 'data':
        this.#unacknowledged += message.bytes.length;
        link.send(message.bytes);
        if (link.bufferedBytes < ACK_BYTES) this.#acknowledge();
        return;
      case 'limit':
        link.limitIncoming?.(message.bytes);
        return;
      case 'close':
        link.close(message.reason);
        setTimeout(() => this.#port.close(), 0);
        return;
      case 'ack':
      case 'opened':
    }
  }

  #acknowledge(): void {
    if (this.#unacknowledged < ACK_BYTES) return;
    this.#post({ kind: 'ack', bytes: this.#unacknowledged });
    this.#unacknowledged = 0;
  }

  #post(message: LinkMessage): void {
    this.#port.postMessage(message);
  }
}
