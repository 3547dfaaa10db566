/**
 * Unmasks large WebSocket frames as their bytes arrive. `ws` would do it byte by byte when the frame is complete, which
 * blocks the event loop for about 3 ms per MiB.
 */
import type { Socket } from 'node:net';

/** In a frame's second byte, the lengths that announce a 16-bit and a 64-bit length. */
const [LENGTH_16, LENGTH_64] = [126, 127];

/** Call it before `socket` emits the first byte after the upgrade request. */
export function unmaskLargeFrames(socket: Socket): void {
  const frames = new FrameUnmasker();
  socket.prependListener('data', (chunk: Buffer) => frames.process(chunk));
}

/**
 * Changes a stream of frames in place. A frame with a 64-bit length gets a zero mask, for which `ws` skips unmasking.
 * `ws` still validates everything.
 */
export class FrameUnmasker {
  /** The number of header bytes that have passed, and the offsets of the header's mask and end. */
  #at = 0;
  #maskAt = 2;
  #end = 2;
  /** Payload bytes that have not passed yet. */
  #left = 0;
  #isLarge = false;
  /** The mask, starting in the low byte with the one for the next payload byte. */
  #mask = 0;

  process(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length;) {
      if (this.#at < this.#end) this.#headerByte(chunk, at++);
      else {
        const count = Math.min(this.#left, chunk.length - at);
        if (this.#mask !== 0) this.#unmask(chunk.subarray(at, at + count));
        this.#left -= count;
        at += count;
      }
      if (this.#at === this.#end && this.#left === 0) {
        this.#at = this.#mask = 0;
        this.#end = 2;
      }
    }
  }

  #headerByte(chunk: Uint8Array, offset: number): void {
    const byte = chunk[offset]!;
    const at = this.#at++;
    if (at === 0) return;
    if (at === 1) {
      const length = byte & 0x7f;
      this.#isLarge = length === LENGTH_64;
      this.#maskAt = this.#isLarge ? 10 : length === LENGTH_16 ? 4 : 2;
      this.#end = this.#maskAt + (byte & 0x80 ? 4 : 0);
      this.#left = length < LENGTH_16 ? length : 0;
    } else if (at < this.#maskAt) this.#left = this.#left * 256 + byte;
    else if (this.#isLarge) {
      this.#mask |= byte << (8 * (at - this.#maskAt));
      chunk[offset] = 0;
    }
  }

  #unmask(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let mask = this.#mask;
    let at = 0;
    for (; at + 4 <= bytes.length; at += 4) view.setInt32(at, view.getInt32(at, true) ^ mask, true);
    for (; at < bytes.length; at++) {
      bytes[at]! ^= mask;
      mask = (mask >>> 8) | (mask << 24);
    }
    this.#mask = mask;
  }
}
