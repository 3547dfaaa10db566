/**
 * Where short runs of bytes get their memory: from a slab, which costs a fifth of a buffer of their own. A place in a slab is used
 * once, so they may be kept like any other bytes.
 */
const SLAB_BYTES = 32 * 1024;

/** Bytes that live about equally long: one that is kept keeps the whole slab. */
export class Slabs {
  #slab = new Uint8Array(0);
  #used = 0;

  /** So many zeros. */
  take(length: number): Uint8Array {
    if (length > SLAB_BYTES / 8) return new Uint8Array(length);
    if (this.#used + length > this.#slab.length) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#used = 0;
    }
    return this.#slab.subarray(this.#used, (this.#used += length));
  }
}
