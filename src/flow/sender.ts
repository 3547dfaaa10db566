/** The sending half of the flow layer: queues, fragments and compresses messages. Small urgent ones overtake the queues (rule R11). */
import type { Codec } from '../platform/contract.ts';
import type { Link } from '../platform/links.ts';
import { equalBytes } from '../util/equal-bytes.ts';
import { Fifo } from '../util/fifo.ts';
import { concatBytes } from '../wire/stream/frame-splitter.ts';
import type { FlowRuntime, Ticket } from './contract.ts';
import {
  BLOCK_BYTES,
  Coding,
  encodeFlowMessage,
  FlowMessage,
  HALF_DIGEST_BYTES,
  HEAD_BYTES,
  LANES,
  lengthOf,
  MESSAGE_BYTES,
  rangeOf,
  URGENT_LANE,
} from './messages.ts';
import { SendWindow } from './window.ts';

const MIN_DEFLATE_BYTES = 4 * 1024;
/** Bytes per millisecond above which a link is faster than compression. */
const MAX_DEFLATE_RATE = 10_000;
/** A link with a shorter round trip is assumed to be fast until a queue forms on it. */
const LOCAL_RTT_MS = 5;
/** When compression stops gaining time, it pauses for this multiple of the last block's time. */
const DEFLATE_PAUSE = 20;
/** Earlier gains outweigh a block that waited this long for a busy process. */
const MAX_GAINED_MS = 500;

interface Outgoing {
  readonly id: number;
  readonly pieces: readonly Uint8Array[];
  readonly length: number;
  readonly ticket: Ticket | undefined;
  /** The first byte that has not been sent, or the start of `block`. */
  offset: number;
  /** The unsent rest of a compressed block, and the offset after the block. */
  block: { rest: Uint8Array; readonly end: number } | null;
  /** Bytes before this offset did not compress. */
  plainUntil: number;
  isDeflating: boolean;
  wasOffered: boolean;
  /** The peer has the bytes up to `end` from an earlier connection. */
  skip: { readonly end: number; readonly proof: Uint8Array } | null;
}

interface LaneQueue {
  readonly waiting: Fifo<Outgoing>;
  current: Outgoing | undefined;
  /** The full size of its messages, because a message stays in memory until its last fragment. */
  bytes: number;
}

export class FlowSender {
  readonly window: SendWindow;
  /** Set when both sides support compression. */
  deflate: Codec['deflate'];
  /** The memory of all queued messages. */
  queuedBytes = 0;
  /** Whether a message has resumed after an earlier connection. */
  hasResumed = false;
  readonly #link: Pick<Link, 'send'>;
  readonly #runtime: FlowRuntime;
  #lanes: LaneQueue[] = emptyLanes();
  #turn = 0;
  #lastId = 0;
  #deflateAfter = -Infinity;
  /** The transmission time that recent blocks saved, less the time that they took. */
  #gainedMs = 0;

  constructor(link: Pick<Link, 'send'>, runtime: FlowRuntime, rttMs: number) {
    this.#link = link;
    this.#runtime = runtime;
    this.window = new SendWindow(() => runtime.monotonicMs(), rttMs);
  }

  queuedOn(lane: number): number {
    return this.#lanes[lane]!.bytes;
  }

  /** Sends a small message if nothing is queued. Returns false if the message needs a lane. */
  trySend(message: Uint8Array): boolean {
    const { window } = this;
    if (this.queuedBytes > 0) return false;
    if (message.length >= MIN_DEFLATE_BYTES) window.expire();
    if (message.length > window.fragmentBytes) return false;
    if (!window.isOpen || this.#shouldDeflate(message.length)) return false;
    this.#sendWhole(message, false);
    return true;
  }

  /** Sends the concatenation of `pieces`, which must not change afterwards. */
  send(lane: number, pieces: readonly Uint8Array[], ticket?: Ticket): void {
    const queue = this.#lanes[lane]!;
    const length = lengthOf(pieces);
    if (lane === URGENT_LANE && queue.bytes === 0 && length <= this.window.fragmentBytes) {
      this.#link.send(concatBytes(pieces, length));
      ticket?.done();
      return;
    }
    if (this.queuedBytes === 0) this.window.expire();
    queue.waiting.push({
      id: ++this.#lastId,
      pieces,
      length,
      ticket,
      offset: 0,
      block: null,
      plainUntil: 0,
      isDeflating: false,
      wasOffered: false,
      skip: null,
    });
    queue.bytes += length;
    this.queuedBytes += length + MESSAGE_BYTES;
    this.pump();
  }

  /** Requests an acknowledgement, which measures the round trip. */
  mark(isBulk: boolean): void {
    this.#link.send(encodeFlowMessage(FlowMessage.mark, [this.window.mark(isBulk)]));
  }

  /** Fills the window. The lanes take turns, with the bytes of about one fragment each. */
  pump(ignoresWindow: boolean = false): void {
    const { window } = this;
    for (let idle = 0; idle < LANES && this.queuedBytes > 0; idle++) {
      if (!ignoresWindow && !window.isOpen) return;
      this.#turn = (this.#turn + 1) % LANES;
      for (let left = window.fragmentBytes; left > 0; idle = -1) {
        const sent = this.#step(this.#turn);
        if (sent === null) break;
        left -= sent;
      }
    }
  }

  /** Passes everything to the link, which is about to close. */
  flush(): void {
    this.deflate = undefined;
    for (const { current } of this.#lanes) if (current) current.isDeflating = false;
    this.pump(true);
  }

  discard(): void {
    this.#lanes = emptyLanes();
    this.queuedBytes = 0;
  }

  /** The peer claims to have a message up to `end`. Sending continues while the claim is checked. */
  offered(lane: number, id: number, end: number, half: Uint8Array): void {
    const message = this.#lanes[lane]?.current;
    if (message?.id !== id || message.wasOffered) return;
    message.wasOffered = true;
    if (end <= Math.max(message.offset, HEAD_BYTES) || end >= message.length) return;
    const bytes = concatBytes(rangeOf(message.pieces, HEAD_BYTES, end), end - HEAD_BYTES);
    this.#runtime.codec?.digest?.(bytes, (digest) => {
      if (digest === null || !equalBytes(digest.subarray(0, HALF_DIGEST_BYTES), half)) return;
      message.skip = { end, proof: digest.subarray(HALF_DIGEST_BYTES) };
    });
  }

  /** Advances a lane. Returns the bytes sent, or null if the lane has nothing ready. */
  #step(lane: number): number | null {
    const queue = this.#lanes[lane]!;
    const message = (queue.current ??= queue.waiting.shift());
    if (message === undefined || message.isDeflating || message.ticket?.isBlocked?.()) return null;
    let sent = 0;
    if (message.ticket?.isCancelled()) {
      this.#link.send(encodeFlowMessage(FlowMessage.abort, [lane]));
    } else {
      sent = message.block ? this.#sendDeflated(lane, message) : this.#sendNext(lane, message);
      if (message.offset < message.length) return sent;
    }
    queue.current = undefined;
    queue.bytes -= message.length;
    this.queuedBytes -= message.length + MESSAGE_BYTES;
    message.ticket?.done();
    return sent;
  }

  #sendNext(lane: number, message: Outgoing): number {
    const { pieces, length, skip } = message;
    if (skip !== null && skip.end > message.offset) {
      this.#link.send(encodeFlowMessage(FlowMessage.skip, [lane], [skip.proof]));
      message.offset = skip.end;
      this.hasResumed = true;
    }
    const { offset } = message;
    if (offset >= message.plainUntil && this.#shouldDeflate(length - offset)) {
      this.#deflateBlock(message);
      return 0;
    }
    const { wholeBytes, fragmentBytes } = this.window;
    const isWhole = offset === 0 && length <= wholeBytes;
    const end = isWhole ? length : Math.min(offset + fragmentBytes, length);
    if (end - offset < length) {
      this.#sendFragment(lane, message, Coding.plain, rangeOf(pieces, offset, end));
    } else {
      this.#sendWhole(concatBytes(pieces, length), this.queuedBytes > length + MESSAGE_BYTES);
    }
    message.offset = end;
    return end - offset;
  }

  #sendDeflated(lane: number, message: Outgoing): number {
    const block = message.block!;
    const piece = block.rest.subarray(0, this.window.fragmentBytes);
    block.rest = block.rest.subarray(piece.length);
    const isLast = block.rest.length === 0;
    this.#sendFragment(lane, message, isLast ? Coding.lastDeflated : Coding.deflated, [piece]);
    if (isLast) {
      message.offset = block.end;
      message.block = null;
    }
    return piece.length;
  }

  #sendWhole(message: Uint8Array, isBulk: boolean): void {
    this.#link.send(message);
    this.window.count(message.length);
    if (this.window.needsMark) this.mark(isBulk);
  }

  #sendFragment(lane: number, message: Outgoing, coding: number, payload: Uint8Array[]): void {
    const { window } = this;
    const { id, length, offset } = message;
    window.count(lengthOf(payload));
    const rate = Math.ceil(window.bottleneckRate);
    const fields = [window.mark(true), rate, lane, id, length, offset, coding];
    this.#link.send(encodeFlowMessage(FlowMessage.fragment, fields, payload));
  }

  #shouldDeflate(bytes: number): boolean {
    if (bytes < MIN_DEFLATE_BYTES || this.deflate === undefined) return false;
    const { rate, rttMs, bottleneckRate } = this.window;
    if (rate > MAX_DEFLATE_RATE || (rttMs < LOCAL_RTT_MS && bottleneckRate === 0)) return false;
    return this.#runtime.monotonicMs() >= this.#deflateAfter;
  }

  #deflateBlock(message: Outgoing): void {
    const { pieces, offset, length } = message;
    const end = Math.min(offset + BLOCK_BYTES, length);
    const plain = concatBytes(rangeOf(pieces, offset, end), end - offset);
    const startedAt = this.#runtime.monotonicMs();
    message.isDeflating = true;
    this.deflate!(plain, (deflated) => {
      const now = this.#runtime.monotonicMs();
      const spentMs = now - startedAt;
      const saved = plain.length - (deflated ?? plain).length;
      const gainedMs = this.#gainedMs + saved / this.window.rate - spentMs;
      if (saved <= 0 || gainedMs < 0) this.#deflateAfter = now + DEFLATE_PAUSE * spentMs;
      this.#gainedMs = Math.min(Math.max(gainedMs, 0), MAX_GAINED_MS);
      if (saved > 0) message.block = { rest: deflated!, end };
      else message.plainUntil = end;
      message.isDeflating = false;
      this.pump();
    });
  }
}

function emptyLanes(): LaneQueue[] {
  return Array.from({ length: LANES }, () => ({
    waiting: new Fifo(),
    current: undefined,
    bytes: 0,
  }));
}
