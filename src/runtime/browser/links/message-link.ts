/**
 * A link over a two-way channel of structured messages, such as a `MessagePort` or a
 * `BroadcastChannel`. The receiver acknowledges bytes, so that the sender can compute
 * `bufferedBytes`.
 */
import type { Link, LinkEvents } from '../../../platform/links.ts';

export type LinkMessage =
  | { readonly kind: 'opened' }
  | { readonly kind: 'data'; readonly bytes: Uint8Array }
  | { readonly kind: 'ack'; readonly bytes: number }
  | { readonly kind: 'close'; readonly reason: string };

/** The part of a `MessagePort` that a link uses. */
export interface LinkPort {
  onmessage: ((event: { readonly data: LinkMessage }) => void) | null;
  postMessage(message: LinkMessage): void;
  addEventListener?(type: 'close', listener: () => void): void;
  close(): void;
}

/** The receiver acknowledges after this many bytes. The sender does not count them as buffered. */
export const ACK_BYTES: number = 64 * 1024;

/** One end of a link. The owner of the underlying channel calls `receive` and `lost`. */
export class MessageLink implements Link {
  readonly isLocal = true;
  events: LinkEvents | null = null;
  readonly #post: (message: LinkMessage) => void;
  readonly #ended: () => void;
  #open: boolean;
  #closed = false;
  #unacknowledged = 0;
  #received = 0;

  /** `ended` is called once, when the link closes. An accepted link is `open` from the start. */
  constructor(options: {
    readonly open: boolean;
    readonly post: (message: LinkMessage) => void;
    readonly ended: () => void;
  }) {
    this.#open = options.open;
    this.#post = options.post;
    this.#ended = options.ended;
  }

  get bufferedBytes(): number {
    return this.#closed ? 0 : Math.max(0, this.#unacknowledged - ACK_BYTES);
  }

  send(bytes: Uint8Array): void {
    if (!this.#open || this.#closed) return;
    this.#unacknowledged += bytes.length;
    // A structured clone of a view copies its whole buffer.
    const whole = bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice();
    this.#post({ kind: 'data', bytes: whole });
  }

  close(reason: string = 'closed'): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#post({ kind: 'close', reason: reason.slice(0, 120) });
    this.#ended();
  }

  receive(message: LinkMessage): void {
    if (this.#closed) return;
    switch (message.kind) {
      case 'opened':
        if (this.#open) return;
        this.#open = true;
        this.events?.opened();
        return;
      case 'data':
        this.#take(message.bytes);
        return;
      case 'ack': {
        const before = this.bufferedBytes;
        this.#unacknowledged = Math.max(0, this.#unacknowledged - message.bytes);
        if (before > 0 && this.bufferedBytes === 0) this.events?.drained?.();
        return;
      }
      case 'close':
        this.lost(message.reason);
    }
  }

  /** Reports that the other end or the channel is gone. */
  lost(reason: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#ended();
    this.events?.closed(reason);
  }

  #take(bytes: Uint8Array): void {
    this.#received += bytes.length;
    if (this.#received >= ACK_BYTES) {
      this.#post({ kind: 'ack', bytes: this.#received });
      this.#received = 0;
    }
    this.events?.message(bytes);
  }
}

/**
 * Creates a link that owns `port`. An accepted link is open immediately, and a dialled link once
 * the other side accepts.
 */
export function portLink(
  port: LinkPort,
  options: { readonly accepted: boolean; readonly listen: (link: Link) => LinkEvents },
): Link {
  const link = new MessageLink({
    open: options.accepted,
    post: (message) => port.postMessage(message),
    ended: () => setTimeout(() => port.close(), 0),
  });
  link.events = options.listen(link);
  port.onmessage = ({ data }) => link.receive(data);
  port.addEventListener?.('close', () => link.lost('the port was closed'));
  if (options.accepted) port.postMessage({ kind: 'opened' });
  return link;
}

/** Creates a channel, passes one port to `serve`, and returns the other. */
export function connectedPort(serve: (port: MessagePort & LinkPort) => void): LinkPort {
  const { port1, port2 } = new MessageChannel();
  serve(port2 as MessagePort & LinkPort);
  return port1 as LinkPort;
}

/** Rejects a link that was dialled over `port`. */
export function refusePort(port: LinkPort): void {
  port.postMessage({ kind: 'close', reason: 'the node does not run here' });
  port.close();
}
