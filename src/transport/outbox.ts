/**
 * What goes first to a peer whose connection is full: votes and heartbeats, then entries, then snapshots; `limits.ts`
 * says how much may wait. Control frames enter the link at once; bulk and snapshot frames wait in bounded queues while
 * the link has a window's worth buffered, so that a control frame never stands behind more than one window and one
 * frame (rule R11). A snapshot frame goes only when no bulk frame waits.
 */
import type { Link } from '../platform/links.ts';
import type { Lane } from './contract.ts';
import { FrameKind } from './frames.ts';
import type { TransportLimits } from './limits.ts';
import type { LateMessage } from './parts.ts';

type Message = Uint8Array | LateMessage;

/** A queue of messages with its size in bytes. */
class MessageQueue {
  bytes = 0;
  readonly #limit: number;
  #items: Message[] = [];
  #head = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get empty(): boolean {
    return this.bytes === 0;
  }

  /** Whether `count` more bytes fit; a single message always does, however large. */
  admits(count: number): boolean {
    return this.bytes === 0 || this.bytes + count <= this.#limit;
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

/** Sends frames over one link, by lane. */
export class Outbox {
  readonly #link: Link;
  readonly #window: number;
  readonly #bulk: MessageQueue;
  readonly #snapshot: MessageQueue;
  #rests = false;

  constructor(link: Link, limits: TransportLimits) {
    this.#link = link;
    this.#window = limits.windowBytes;
    this.#bulk = new MessageQueue(limits.bulkQueueBytes);
    this.#snapshot = new MessageQueue(limits.snapshotQueueBytes);
  }

  /** Whether frames wait for the link. */
  get waiting(): boolean {
    return !this.#bulk.empty || !this.#snapshot.empty;
  }

  /** Whether one of them could go now. */
  get ready(): boolean {
    return this.waiting && this.#hasRoom();
  }

  #hasRoom(): boolean {
    return this.#link.bufferedBytes < this.#window;
  }

  /** Bytes waiting on a lane. */
  waitingBytes(lane: Lane): number {
    if (lane === FrameKind.bulk) return this.#bulk.bytes;
    return lane === FrameKind.snapshot ? this.#snapshot.bytes : 0;
  }

  /** Whether a message of `bytes` would be taken on a lane now; asked before the message is built. */
  admits(lane: Lane, bytes: number): boolean {
    if (lane === FrameKind.bulk) return this.#bulk.admits(bytes);
    return lane !== FrameKind.snapshot || this.#snapshot.admits(bytes);
  }

  /** Sends a message, or keeps it until the link has room. */
  send(lane: Lane, message: Uint8Array): void {
    if (lane === FrameKind.control) {
      this.#link.send(message);
      return;
    }
    this.#queueOf(lane).push(message);
    this.drain();
  }

  /** Sends messages that are parts of one frame. */
  sendLate(lane: Lane, messages: readonly LateMessage[]): void {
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

  /** Moves as much as the window takes. After a part the others wait for `resume`: making many would hold the loop. */
  drain(): void {
    while (!this.#rests && this.waiting && this.#hasRoom()) {
      const message = (this.#bulk.empty ? this.#snapshot : this.#bulk).shift();
      this.#rests = 'make' in message;
      this.#link.send('make' in message ? message.make() : message);
    }
  }

  /** Goes on in another turn of the loop. */
  resume(): void {
    this.#rests = false;
    this.drain();
  }
}
