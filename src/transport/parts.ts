/**
 * Cuts long messages between nodes into several, and puts them together there; `limits.ts` says how long each is. Some
 * runtimes take no longer ones, and no turn of the loop has to copy all of a large entry.
 */
import { malformed } from '../wire/bytes.ts';
import { getU53, setU53 } from '../wire/u53.ts';
import { FRAME_HEADER_BYTES, FrameKind, joinFrame } from './frames.ts';

/** No peer needs shorter ones. */
const LEAST_BYTES = 64 * 1024;
/** Before the bytes of a part: its lane, and the bytes of the whole frame. */
const PART_HEADER_BYTES = 9;
const NOTHING: readonly Uint8Array[] = [];

/** A message that is made when its turn comes. */
export interface LateMessage {
  readonly length: number;
  make(): Uint8Array;
}

/** The messages that carry the frame of `parts` to a peer that takes no longer ones than `most` bytes. `all`: see `joinFrame`. */
export function cutFrame(
  template: Uint8Array,
  lane: number,
  parts: readonly Uint8Array[],
  most: number,
  all: boolean,
): LateMessage[] {
  const size = Math.max(most, LEAST_BYTES) - FRAME_HEADER_BYTES - PART_HEADER_BYTES;
  // What the checksum covers wholly is summed message by message, not in one go.
  const isWhole = all || parts.length === 1;
  // Fields before entries and chunks may stand in memory that is used again.
  const fields = isWhole ? NOTHING : parts.slice(0, 1);
  const pieces = [joinFrame(template, lane as FrameKind, fields), ...parts.slice(fields.length)];
  const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
  const header = new Uint8Array(PART_HEADER_BYTES);
  header[0] = lane;
  setU53(new DataView(header.buffer), 1, bytes);
  const messages: LateMessage[] = [];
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

/** Puts frames together again, each part when it comes; parts of different lanes may come between each other. */
export class PartCollector {
  readonly #most: number;
  readonly #lanes: Map<number, { readonly frame: Uint8Array; length: number }> = new Map();

  /** `most`: bytes of a whole frame. */
  constructor(most: number) {
    this.#most = most;
  }

  /** Takes a part; gives the frame when it was the last one. Throws `BAD_REQUEST` for parts of no frame. */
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
    if (lane > FrameKind.snapshot || bytes > this.#most)
      throw malformed('parts that do not form a frame');
    const begun = { frame: new Uint8Array(bytes), length: 0 };
    this.#lanes.set(lane, begun);
    return begun;
  }
}
