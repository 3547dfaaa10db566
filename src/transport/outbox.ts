/**
 * Serves peers without the flow layer.
 *
 * Prioritises the outgoing frames of one link: control, then bulk, then snapshot. Control frames
 * enter the link immediately. The others wait in bounded queues while the link has a full window
 * buffered, so a control frame waits for at most one window and one frame (rule R11).
 */
import type { Link } from '../platform/links.ts';
import type { Lane } from './contract.ts';
import { FrameKind } from './frames.ts';
import type { TransportLimits } from './limits.ts';
import type { LazyMessage } from './parts.ts';

type Message = Uint8Array | LazyMessage;

class MessageQueue {
  bytes = 0;
  #items: Message[] = [];
  #head = 0;

  get empty(): boolean {
    return this.bytes === 0;
  }

  push(message: Message): void {
    this.#items.push(message);
    this.bytes += message.length;
  }

  shift(): Message {
    const message = this.#items[this.#head]!;
    this.bytes -= message.length;
    if (++this.#head === this.#items.length) {
      this.#items = [];
      this.#head = 0;
    } else if (this.#head >= 64) {
      this.#items.splice(0, this.#head);
      this.#head = 0;
    }
    return message;
  }
}

export class Outbox {
  readonly #link: Link;
  readonly #window: number;
  readonly #bulk = new MessageQueue();
  readonly #snapshot = new MessageQueue();
  #paused = false;

  constructor(link: Link, limits: TransportLimits) {
    this.#link = link;
    this.#window = limits.windowBytes;
  }

  /** Whether frames wait for the link. */
  get waiting(): boolean {
    return !this.#bulk.empty || !this.#snapshot.empty;
  }

  /** Whether a waiting frame could be sent now. */
  get ready(): boolean {
    return this.waiting && this.#hasCapacity();
  }

  #hasCapacity(): boolean {
    return this.#link.bufferedBytes < this.#window;
  }

  waitingBytes(lane: Lane): number {
    if (lane === FrameKind.bulk) return this.#bulk.bytes;
    return lane === FrameKind.snapshot ? this.#snapshot.bytes : 0;
  }

  /** Sends a message, or queues it until the link has capacity. */
  send(lane: Lane, message: Uint8Array): void {
    if (lane === FrameKind.control) {
      this.#link.send(message);
      return;
    }
    this.#queueOf(lane).push(message);
    this.drain();
  }

  /** Sends the fragments of one frame. */
  sendParts(lane: Lane, messages: readonly LazyMessage[]): void {
    if (lane === FrameKind.control) {
      for (const message of messages) this.#link.send(message.make());
      return;
    }
    const queue = this.#queueOf(lane);
    for (const message of messages) queue.push(message);
    this.drain();
  }

  #queueOf(lane: Lane): MessageQueue {
    return lane === FrameKind.bulk ? this.#bulk : this.#snapshot;
  }

  /**
   * Fills the window. It pauses after each fragment until `resume`, because building many would
   * block the event loop.
   */
  drain(): void {
    while (!this.#paused && this.waiting && this.#hasCapacity()) {
      const message = (this.#bulk.empty ? this.#snapshot : this.#bulk).shift();
      this.#paused = 'make' in message;
      this.#link.send('make' in message ? message.make() : message);
    }
  }

  /** Called in a later event-loop iteration. */
  resume(): void {
    this.#paused = false;
    this.drain();
  }
}
