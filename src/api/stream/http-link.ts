/** A link that lasts for one HTTP request: frames in its body, answers in the body of the response. */
import type { Link } from '../../platform/links.ts';

/** What becomes of the answers. */
export interface HttpLinkEvents {
  /** The client took so many bytes. */
  taken(bytes: number): void;
  /** The client is gone. */
  closed(reason: string): void;
}

/** Answers as a body that the socket pulls, so that a slow reader is seen in `bufferedBytes`. */
export class HttpLink implements Link {
  readonly body: ReadableStream<Uint8Array>;
  #events: HttpLinkEvents | null = null;
  #queue: Uint8Array[] = [];
  #bytes = 0;
  #ended = false;
  /** Waits for bytes, or for the end. */
  #wake: () => void = () => {};

  constructor() {
    this.body = new ReadableStream<Uint8Array>(
      { pull: (controller) => this.#pull(controller), cancel: () => this.#cancel() },
      { highWaterMark: 0 },
    );
  }

  listen(events: HttpLinkEvents): void {
    this.#events = events;
  }

  get bufferedBytes(): number {
    return this.#bytes;
  }

  send(bytes: Uint8Array): void {
    if (this.#ended) return;
    this.#queue.push(bytes);
    this.#bytes += bytes.length;
    this.#wake();
  }

  /** The response ends after what was sent; a request that it does not answer is lost, which the client sees. */
  close(): void {
    this.#ended = true;
    this.#wake();
  }

  async #pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    while (this.#queue.length === 0 && !this.#ended) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const next = this.#queue.shift();
    if (next === undefined) {
      controller.close();
      return;
    }
    this.#bytes -= next.length;
    controller.enqueue(next);
    this.#events?.taken(next.length);
  }

  #cancel(): void {
    this.#queue = [];
    this.#bytes = 0;
    if (this.#ended) return;
    this.#ended = true;
    this.#events?.closed('the client disconnected');
  }
}
