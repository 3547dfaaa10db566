/**
 * The client protocol: its version, its URL path, and its frames over one WebSocket, multiplexed by request id. A
 * message holds one or more frames:
 *
 *     u8    type
 *     uint  request id; 0 for frames about the connection
 *     u32   length of the body
 *     …     body
 *
 * The whole protocol is described in `docs/wire/client-protocol.md`.
 */
import { ByteReader, ByteWriter, malformed } from '../bytes.ts';
import type * as StreamFrame from './frames.ts';

/** The range of protocol versions that this release supports. */
export const STREAM_PROTOCOL = { oldest: 1, newest: 1 } as const;

/** Path of the WebSocket below a node's URL. */
export const STREAM_PATH = '/v1/stream';

/** Media type of protocol messages that are sent over HTTP. */
export const STREAM_MEDIA_TYPE = 'application/octet-stream';

export type FrameType = (typeof StreamFrame)[keyof typeof StreamFrame];

/** A buffer that grew beyond this size is not reused. */
const MAX_REUSED_CAPACITY = 256 * 1024;

/**
 * Gathers frames into one message.
 *
 * @example
 * const frames = new FrameWriter();
 * frames.begin(StreamFrame.cancel, 7);
 * frames.end();
 * link.send(frames.take());
 */
export class FrameWriter {
  /** The caller writes the current frame's body here. */
  out: ByteWriter;
  #frameAt = 0;
  #bodyAt = 0;

  constructor(capacity: number = 4096) {
    this.out = new ByteWriter(capacity);
  }

  get length(): number {
    return this.out.length;
  }

  /**
   * Starts a frame. The caller writes the body to `out`, then calls `end`, or `cancel` if that
   * threw.
   */
  begin(type: FrameType, request: number): void {
    const { out } = this;
    this.#frameAt = out.length;
    out.u8(type);
    out.uint(request);
    out.u32(0);
    this.#bodyAt = out.length;
  }

  /** Finishes the frame and returns the length of its body. */
  end(): number {
    const bytes = this.out.length - this.#bodyAt;
    this.out.u32At(this.#bodyAt - 4, bytes);
    return bytes;
  }

  /** Discards the frame that `begin` started. */
  cancel(): void {
    this.out.length = this.#frameAt;
  }

  /** Returns the message and resets the writer. */
  take(): Uint8Array {
    if (this.out.bytes.length <= MAX_REUSED_CAPACITY) return this.out.take();
    const message = this.out.view();
    this.out = new ByteWriter(4096);
    return message;
  }
}

export interface FrameVisitor {
  /**
   * `input` is positioned at the body, which extends to `end`. Call `finishFrame` after reading and
   * before acting, because bytes beyond `end` belong to another frame. The final position of
   * `input` is ignored.
   */
  frame(type: number, request: number, input: ByteReader, end: number): void;
}

/** Visits the frames of a message. Throws `BAD_REQUEST` when their bounds do not fit the message. */
export function readFrames(message: Uint8Array, visitor: FrameVisitor): void {
  readSomeFrames(new ByteReader(message), visitor, Infinity);
}

/** Reads at most `count` frames, and leaves `input` at the next one. */
export function readSomeFrames(input: ByteReader, visitor: FrameVisitor, count: number): void {
  for (let left = count; left > 0 && input.remaining > 0; left--) {
    const type = input.u8();
    const request = input.uint();
    const length = input.u32();
    if (length > input.remaining) throw malformed('a frame exceeds its message');
    const end = input.at + length;
    visitor.frame(type, request, input, end);
    input.at = end;
  }
}

/** Throws `BAD_REQUEST` unless exactly the body was read. */
export function finishFrame(input: ByteReader, end: number): void {
  if (input.at !== end) throw malformed('the body of a frame has another length');
}

/** The rest of a frame's body as a view. */
export function restOfFrame(input: ByteReader, end: number): Uint8Array {
  if (input.at > end) throw malformed('the body of a frame has another length');
  return input.raw(end - input.at);
}
