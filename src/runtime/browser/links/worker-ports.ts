/**
 * Ports between a web page and its worker that share the worker's own message channel. Chromium posts such a message
 * directly to the other thread, but passes that of a `MessageChannel` through its inter-process layer.
 */
import type { LinkMessage, LinkPort } from './message-link.ts';

export interface PortMessage {
  readonly type: 'port';
  readonly id: number;
  readonly data: LinkMessage;
}

export class WorkerPorts {
  readonly #ports = new Map<number, LinkPort>();
  readonly #post: (message: PortMessage) => void;

  constructor(post: (message: PortMessage) => void) {
    this.#post = post;
  }

  /** Both sides open a port with the same `id`. */
  open(id: number): LinkPort {
    const port: LinkPort = {
      onmessage: null,
      postMessage: (data) => this.#post({ type: 'port', id, data }),
      close: () => this.#ports.delete(id),
    };
    this.#ports.set(id, port);
    return port;
  }

  receive(message: PortMessage): void {
    this.#ports.get(message.id)?.onmessage?.(message);
  }

  /** Closes the links of all ports. */
  lost(reason: string): void {
    for (const port of this.#ports.values()) port.onmessage?.({ data: { kind: 'close', reason } });
  }
}
