/**
 * Serves peers without the flow layer.
 *
 * Fragments large frames and reassembles them. Some runtimes limit the message size, and fragments
 * avoid copying a large entry in one event-loop iteration.
 */
import { getU53, malformed, setU53 } from '../wire/bytes.ts';
import { FRAME_HEADER_BYTES, FrameKind, joinFrame } from './frames.ts';

/** Lower bound for a peer's message size limit. */
const MIN_MESSAGE_BYTES = 64 * 1024;
/** A fragment starts with its lane and the size of the whole frame. */
const PART_HEADER_BYTES = 9;
const NOTHING: readonly Uint8Array[] = [];

/** A message that is built only when it is sent. */
export interface LazyMessage {
  readonly length: number;
  make(): Uint8Array;
}

/** Splits the frame of `parts` into messages of at most `maxBytes`. For `all`, see `joinFrame`. */
export function cutFrame(
  template: Uint8Array,
  lane: number,
  parts: readonly Uint8Array[],
  maxBytes: number,
  all: boolean,
): LazyMessage[] {
  const size = Math.max(maxBytes, MIN_MESSAGE_BYTES) - FRAME_HEADER_BYTES - PART_HEADER_BYTES;
  // A fully checksummed payload is checksummed per fragment.
  const isWhole = all || parts.length === 1;
  // The first part is copied now, because the caller may reuse its buffer.
  const fields = isWhole ? NOTHING : parts.slice(0, 1);
  const pieces = [joinFrame(template, lane as FrameKind, fields), ...parts.slice(fields.length)];
  const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
  const header = new Uint8Array(PART_HEADER_BYTES);
  header[0] = lane;
  setU53(new DataView(header.buffer), 1, bytes);
  const messages: LazyMessage[] = [];
  for (let left = bytes; left > 0; ) {
    const length = Math.min(size, left);
    left -= length;
    const taken = [header, ...take(pieces, length)];
    messages.push({
      length: FRAME_HEADER_BYTES + PART_HEADER_BYTES + length,
      make: () => joinFrame(template, FrameKind.part, taken, isWhole),
    });
  }
  return messages;
}

/** Takes the first `count` bytes off `pieces`, as views. */
function take(pieces: Uint8Array[], count: number): Uint8Array[] {
  const taken: Uint8Array[] = [];
  for (let left = count; left > 0; ) {
    const piece = pieces[0]!;
    taken.push(piece.subarray(0, left));
    if (piece.length > left) pieces[0] = piece.subarray(left);
    else pieces.shift();
    left -= Math.min(left, piece.length);
  }
  return taken;
}

/** Reassembles frames. Fragments of different lanes may be interleaved. */
export class PartCollector {
  readonly #maxBytes: number;
  readonly #lanes: Map<number, { readonly frame: Uint8Array; length: number }> = new Map();

  /** `maxBytes` limits the size of a whole frame. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Returns the frame after its last fragment. Throws `BAD_REQUEST` for an invalid fragment. */
  add(payload: Uint8Array): Uint8Array | null {
    if (payload.length <= PART_HEADER_BYTES) throw malformed('empty frame part');
    const lane = payload[0]!;
    const view = new DataView(payload.buffer, payload.byteOffset, PART_HEADER_BYTES);
    const found = this.#lanes.get(lane) ?? this.#begin(lane, getU53(view, 1));
    const end = found.length + payload.length - PART_HEADER_BYTES;
    if (end > found.frame.length) throw malformed('parts that do not form a frame');
    found.frame.set(payload.subarray(PART_HEADER_BYTES), found.length);
    found.length = end;
    if (end < found.frame.length) return null;
    this.#lanes.delete(lane);
    return found.frame;
  }

  #begin(lane: number, bytes: number): { readonly frame: Uint8Array; length: number } {
    if (lane > FrameKind.snapshot || bytes > this.#maxBytes)
      throw malformed('parts that do not form a frame');
    const begun = { frame: new Uint8Array(bytes), length: 0 };
    this.#lanes.set(lane, begun);
    return begun;
  }
}
