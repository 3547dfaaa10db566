/**
 * The flow layer, which lies under the client protocol and the peer protocol.
 *
 * Browsers and Workers see only whole messages, and kernel buffers hide a backlog. A large message
 * on a slow link would therefore look like a dead peer, and block all later messages. This layer
 * cuts it into fragments that the peer acknowledges, and keeps the backlog in queues of its own,
 * where other lanes can overtake it. Small messages pass unchanged. See `docs/wire/flow.md`.
 */
import type { TimerHandle } from '../platform/contract.ts';
import { QuorliteError } from '../util/error.ts';
import { Fifo } from '../util/fifo.ts';
import { ByteReader, malformed } from '../wire/bytes.ts';
import { Assembler, type AssemblerOptions, type Block } from './assembler.ts';
import type { FlowEvents, LinkStatus } from './contract.ts';
import {
  ACCEPTS_DEFLATE,
  BLOCK_BYTES,
  encodeFlowMessage,
  FlowMessage,
  HALF_DIGEST_BYTES,
  isFlowMessage,
  MAX_WINDOW_BYTES,
  MESSAGE_BYTES,
} from './messages.ts';
import { FlowSender } from './sender.ts';

/** An incomplete message that holds reserved memory must progress within this time. */
const STALL_MS = 30_000;

export interface FlowOptions extends AssemblerOptions {
  /** The round trip of the handshake. */
  readonly rttMs: number;
  readonly events: FlowEvents;
}

export class Flow {
  readonly sender: FlowSender;
  readonly #options: FlowOptions;
  readonly #assembler: Assembler;
  readonly #startedAt: number;
  /** Messages that wait, in order, while a block is decompressed. */
  readonly #inbox = new Fifo<Uint8Array>();
  #inboxBytes = 0;
  #isInflating = false;
  #afterInbox: (() => void) | null = null;
  /** When the last fragment arrived. */
  #receivedAt = -Infinity;
  #stallTimer: TimerHandle | null = null;
  #peerRate = 0;
  #lastMark = 0;
  #isAckScheduled = false;
  #isPaused = false;
  #isClosed = false;

  /** Call it only when the peer is known to support the layer. */
  constructor(options: FlowOptions) {
    const { link, runtime, rttMs } = options;
    this.#options = options;
    this.#startedAt = runtime.monotonicMs();
    this.sender = new FlowSender(link, runtime, rttMs);
    this.#assembler = new Assembler(options, options.events.reserve && (() => this.#reserve()));
    link.send(encodeFlowMessage(FlowMessage.start, [runtime.codec?.inflate ? ACCEPTS_DEFLATE : 0]));
  }

  get status(): LinkStatus {
    const { rttMs, bottleneckRate, progressAt } = this.sender.window;
    const rate =
      progressAt > this.#receivedAt
        ? bottleneckRate || this.#peerRate
        : this.#peerRate || bottleneckRate;
    return {
      rttMs,
      bytesPerSecond: Math.round(rate * 1000) || null,
      progressAt: Math.max(progressAt, this.#receivedAt),
      receivedBytes: this.#assembler.receivedBytes,
      expectedBytes: this.#assembler.expectedBytes,
    };
  }

  get hasResumed(): boolean {
    return this.sender.hasResumed || this.#assembler.hasResumed;
  }

  /** Takes every message of the link. */
  receive(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    if (this.#isInflating) this.#run(() => this.#postpone(bytes));
    else if (isFlowMessage(bytes)) this.#run(() => this.#handle(new ByteReader(bytes)));
    else this.#options.events.message(bytes);
  }

  /** Backpressure: without acknowledgements, the peer soon sends only urgent messages. */
  hold(isPaused: boolean): void {
    this.#isPaused = isPaused;
    if (!isPaused) this.#acknowledge(this.#lastMark);
  }

  /** Calls `done` when all received messages have been delivered. */
  afterDelivery(done: () => void): void {
    if (this.#isInflating) this.#afterInbox = done;
    else done();
  }

  /** Discards the queues. It does not close the link. */
  close(): void {
    this.#isClosed = true;
    if (this.#stallTimer !== null) this.#options.runtime.timers.cancel(this.#stallTimer);
    this.sender.discard();
    this.#assembler.close();
    this.#inbox.takeAll();
  }

  /** Delivers the message that `step` completes. Errors of the message's handler propagate. */
  #run(step: () => Uint8Array | null): void {
    const { events } = this.#options;
    let message: Uint8Array | null;
    try {
      message = step();
    } catch (error) {
      if (!(error instanceof QuorliteError)) throw error;
      events.failed(error);
      this.close();
      return;
    }
    if (message !== null) events.message(message);
    if (!this.#isClosed) events.progressed?.();
  }

  #handle(input: ByteReader): Uint8Array | null {
    const { sender } = this;
    const type = input.u8();
    const first = input.uint();
    switch (type) {
      case FlowMessage.fragment:
        this.#acknowledge(first);
        return this.#fragment(input);
      case FlowMessage.start:
        if (first & ACCEPTS_DEFLATE) sender.deflate = this.#options.runtime.codec?.deflate;
        break;
      case FlowMessage.mark:
        this.#acknowledge(first);
        break;
      case FlowMessage.ack:
        sender.window.acknowledge(first, input.uint());
        sender.pump();
        break;
      case FlowMessage.abort:
        this.#assembler.remove(first);
        break;
      case FlowMessage.offer:
        sender.offered(first, input.uint(), input.uint(), input.raw(HALF_DIGEST_BYTES));
        break;
      case FlowMessage.skip:
        this.#assembler.skip(first, input.raw(HALF_DIGEST_BYTES));
        break;
      default:
        throw malformed(`flow message ${type}`);
    }
    return null;
  }

  #fragment(input: ByteReader): Uint8Array | null {
    this.#peerRate = input.uint();
    const block = this.#assembler.read(input);
    this.#receivedAt = this.#options.runtime.monotonicMs();
    if (this.#options.events.reserve) this.#watchStall();
    if (block === null) return null;
    if (!block.isDeflated) return this.#assembler.append(block.lane, block.bytes);
    this.#inflate(block);
    return null;
  }

  #watchStall(): void {
    const { runtime, events } = this.#options;
    const seen = this.#receivedAt;
    this.#stallTimer ??= runtime.timers.after(STALL_MS, () => {
      this.#stallTimer = null;
      if (this.#assembler.expectedBytes === 0) return;
      if (this.#receivedAt > seen || this.#isPaused) this.#watchStall();
      else events.failed(new QuorliteError('TIMEOUT', `an upload stalled for ${STALL_MS} ms`));
    });
  }

  #inflate({ lane, bytes }: Block): void {
    const inflate = this.#options.runtime.codec?.inflate;
    if (inflate === undefined) throw malformed('compression that was not negotiated');
    this.#isInflating = true;
    inflate(bytes, BLOCK_BYTES, (plain) => {
      this.#isInflating = false;
      if (this.#isClosed) return;
      this.#run(() => {
        if (!plain?.length) throw malformed(`a block is corrupt or exceeds ${BLOCK_BYTES} bytes`);
        return this.#assembler.append(lane, plain);
      });
      this.#drainInbox();
    });
  }

  #postpone(bytes: Uint8Array): null {
    this.#inboxBytes += bytes.length + MESSAGE_BYTES;
    if (this.#inboxBytes > 4 * MAX_WINDOW_BYTES) throw malformed('the peer ignores its window');
    this.#reserve();
    this.#inbox.push(bytes);
    return null;
  }

  #drainInbox(): void {
    while (!this.#isInflating && this.#inbox.length > 0) {
      const bytes = this.#inbox.shift()!;
      this.#inboxBytes -= bytes.length + MESSAGE_BYTES;
      this.#reserve();
      this.receive(bytes);
    }
    if (!this.#isInflating) this.#afterInbox?.();
  }

  #reserve(): void {
    this.#options.events.reserve?.(this.#assembler.bufferedBytes + this.#inboxBytes);
  }

  /** One acknowledgement covers the marks of an event-loop tick. */
  #acknowledge(mark: number): void {
    this.#lastMark = mark;
    if (this.#isAckScheduled) return;
    this.#isAckScheduled = true;
    const { runtime, link } = this.#options;
    runtime.timers.soon(() => {
      this.#isAckScheduled = false;
      if (this.#isClosed || this.#isPaused) return;
      const ms = Math.round(runtime.monotonicMs() - this.#startedAt);
      link.send(encodeFlowMessage(FlowMessage.ack, [this.#lastMark, ms]));
    });
  }
}
