/** Finds frame boundaries from the headers alone. `wire/stream/stream.ts` has the format. */

export interface FrameBounds {
  readonly type: number;
  readonly request: number;
  /** Offsets of the frame's start, its body and its end. */
  readonly from: number;
  readonly body: number;
  readonly end: number;
}

/**
 * The frame at `from`, which may extend beyond `bytes`. Returns null if its header is incomplete.
 */
export function frameAt(bytes: Uint8Array, from: number): FrameBounds | null {
  const { value, at } = readUint(bytes, from + 1);
  const body = at + 4;
  if (body > bytes.length) return null;
  const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(at, true);
  return { type: bytes[from]!, request: value, from, body, end: body + length };
}

/**
 * Reads a LEB128 integer, and returns the offset after it. That offset is beyond `bytes` if the
 * integer is incomplete.
 */
export function readUint(bytes: Uint8Array, at: number): { value: number; at: number } {
  let value = 0;
  for (let scale = 1; ; scale *= 128) {
    const byte = bytes[at++] ?? 0;
    value += (byte & 127) * scale;
    if (byte < 128) return { value, at };
  }
}

/** Throws if the last frame is incomplete. */
export function framesOf(message: Uint8Array): FrameBounds[] {
  const frames: FrameBounds[] = [];
  for (let from = 0; from < message.length;) {
    const frame = frameAt(message, from);
    if (frame === null || frame.end > message.length) throw new Error('a frame is cut off');
    frames.push(frame);
    from = frame.end;
  }
  return frames;
}

/** Reassembles whole frames from chunks of any size. */
export class FrameSplitter {
  #pieces: Uint8Array[] = [];
  #have = 0;
  /** Bytes needed for the next whole frame, so that a large frame is concatenated only once. */
  #need = 1;

  /** Returns the frames that are now complete as one message, or null. */
  push(piece: Uint8Array): Uint8Array | null {
    this.#pieces.push(piece);
    this.#have += piece.length;
    if (this.#have < this.#need) return null;
    const bytes = concatBytes(this.#pieces, this.#have);
    let whole = 0;
    for (;;) {
      const end = frameAt(bytes, whole)?.end ?? bytes.length + 1;
      this.#need = end - whole;
      if (end > bytes.length) break;
      whole = end;
    }
    const rest = bytes.subarray(whole);
    this.#pieces = [rest];
    this.#have = rest.length;
    return whole === 0 ? null : bytes.subarray(0, whole);
  }
}

/** `length` is the total length of the pieces. */
export function concatBytes(
  pieces: readonly Uint8Array[],
  length: number = pieces.reduce((sum, piece) => sum + piece.length, 0),
): Uint8Array {
  if (pieces.length === 1) return pieces[0]!;
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const piece of pieces) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}
