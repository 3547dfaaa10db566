/** The receiving half of the flow layer: joins the fragments of each lane into messages. */
import type { Link } from '../platform/links.ts';
import { equalBytes } from '../util/equal-bytes.ts';
import { type ByteReader, ByteWriter, malformed } from '../wire/bytes.ts';
import type { FlowRuntime } from './contract.ts';
import {
  BLOCK_BYTES,
  Coding,
  encodeFlowMessage,
  FlowMessage,
  HALF_DIGEST_BYTES,
  HEAD_BYTES,
  LANES,
} from './messages.ts';
import {
  MIN_RESUMED_BYTES,
  type PartialMessage,
  type PartialMessages,
  SAMPLE_END,
} from './partial-messages.ts';

export interface AssemblerOptions {
  readonly link: Pick<Link, 'send'>;
  readonly runtime: FlowRuntime;
  /** The largest incoming message. */
  readonly maxBytes: number;
  /** Without it, messages do not resume. */
  readonly partials?: PartialMessages | undefined;
  /** The authenticated identity of the peer, if `partials` serves several. */
  readonly owner?: string | undefined;
}

/** Where memory is limited, a message's buffer starts with this size, and doubles as the message arrives. */
const FIRST_BUFFER_BYTES = 16 * 1024;

interface Incoming extends PartialMessage {
  readonly id: number;
  block: ByteWriter | null;
  offer: { readonly known: Uint8Array; readonly proof: Uint8Array } | null;
}

/** The next bytes of the message on a lane. */
export interface Block {
  readonly lane: number;
  readonly bytes: Uint8Array;
  readonly isDeflated: boolean;
}

/** Its methods throw `BAD_REQUEST` for invalid input. */
export class Assembler {
  expectedBytes = 0;
  /** The size of the buffers of incomplete messages. */
  bufferedBytes = 0;
  /** Whether a message has resumed after an earlier connection. */
  hasResumed = false;
  readonly #options: AssemblerOptions;
  readonly #reserve: (() => void) | undefined;
  readonly #lanes = new Map<number, Incoming>();

  /**
   * `reserve` is called when `bufferedBytes` changes, before memory is allocated. It may throw. Without it, a message gets its
   * whole buffer immediately.
   */
  constructor(options: AssemblerOptions, reserve: (() => void) | undefined) {
    this.#options = options;
    this.#reserve = reserve;
  }

  get receivedBytes(): number {
    return [...this.#lanes.values()].reduce((sum, { filled }) => sum + filled, 0);
  }

  /** Reads a fragment from its lane field on. Returns null within a compressed block. */
  read(input: ByteReader): Block | null {
    const lane = input.uint();
    const id = input.uint();
    const length = input.uint();
    const offset = input.uint();
    const coding = input.uint();
    const bytes = input.raw(input.remaining);
    if (bytes.length === 0 || coding > Coding.lastDeflated) throw malformed('fragment');
    const message = this.#lanes.get(lane) ?? this.#begin(lane, id, length);
    if (id !== message.id || offset !== message.filled) throw malformed('a missing fragment');
    message.movedAt = this.#options.runtime.monotonicMs();
    if (coding === Coding.plain) return { lane, bytes, isDeflated: false };
    const block = (message.block ??= new ByteWriter(bytes.length));
    if (block.length + bytes.length > BLOCK_BYTES) throw malformed('an oversized block');
    block.raw(bytes);
    if (coding === Coding.deflated) return null;
    message.block = null;
    return { lane, bytes: block.view(), isDeflated: true };
  }

  /** Adds the uncompressed bytes of a block. Returns the message if they complete it. */
  append(lane: number, bytes: Uint8Array): Uint8Array | null {
    const message = this.#lanes.get(lane)!;
    const { filled } = message;
    const end = filled + bytes.length;
    if (end > message.length) throw malformed('an oversized fragment');
    if (end > message.bytes.length) this.#grow(message, end);
    message.bytes.set(bytes, filled);
    message.filled = end;
    if (end === message.length) {
      this.remove(lane);
      return message.bytes;
    }
    if (filled < SAMPLE_END && message.filled >= SAMPLE_END) this.#offer(lane, message);
    return null;
  }

  /** The sender accepts an offer. Its proof shows that it knows all of the skipped bytes. */
  skip(lane: number, proof: Uint8Array): void {
    const message = this.#lanes.get(lane);
    if (!message?.offer || !equalBytes(message.offer.proof, proof)) throw malformed('skip');
    const { known } = message.offer;
    message.offer = null;
    this.append(lane, known.subarray(message.filled - HEAD_BYTES));
    this.#options.partials!.removeSource(known);
    this.hasResumed = true;
  }

  remove(lane: number): void {
    const message = this.#lanes.get(lane);
    if (message === undefined) return;
    this.#lanes.delete(lane);
    this.#options.partials?.remove(message);
    this.expectedBytes -= message.length;
    this.bufferedBytes -= message.bytes.length;
    this.#reserve?.();
  }

  close(): void {
    for (const message of this.#lanes.values()) {
      message.offer = null;
      this.#options.partials?.lose(message);
    }
    this.#lanes.clear();
    this.expectedBytes = 0;
    this.bufferedBytes = 0;
  }

  #begin(lane: number, id: number, length: number): Incoming {
    const { maxBytes } = this.#options;
    if (lane >= LANES) throw malformed(`lane ${lane}`);
    if (length > maxBytes)
      throw malformed(`a message of ${length} bytes exceeds the limit of ${maxBytes}`);
    this.expectedBytes += length;
    const bytes = new Uint8Array(0);
    const message = {
      id,
      length,
      bytes,
      filled: 0,
      movedAt: 0,
      isLost: false,
      block: null,
      offer: null,
    };
    this.#lanes.set(lane, message);
    this.#grow(message, this.#reserve ? FIRST_BUFFER_BYTES : length);
    return message;
  }

  #grow(message: Incoming, minBytes: number): void {
    const { bytes, length } = message;
    const capacity = Math.min(length, Math.max(minBytes, 2 * bytes.length));
    this.bufferedBytes += capacity - bytes.length;
    this.#reserve?.();
    message.bytes = new Uint8Array(capacity);
    message.bytes.set(bytes);
  }

  #offer(lane: number, message: Incoming): void {
    const { partials, owner = '', runtime, link } = this.#options;
    if (message.length < MIN_RESUMED_BYTES || !runtime.codec?.digest) return;
    const known = partials?.add(message, owner);
    if (!known) return;
    runtime.codec.digest(known, (digest) => {
      if (digest === null || this.#lanes.get(lane) !== message) return;
      message.offer = { known, proof: digest.subarray(HALF_DIGEST_BYTES) };
      const fields = [lane, message.id, HEAD_BYTES + known.length];
      const half = digest.subarray(0, HALF_DIGEST_BYTES);
      link.send(encodeFlowMessage(FlowMessage.offer, fields, [half]));
    });
  }
}
