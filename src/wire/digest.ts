/** A 53-bit digest of SQL values. Log entries contain such digests, so it must not change. */
import type { SqlValue } from './value.ts';

const BITS = /* @__PURE__ */ new DataView(new ArrayBuffer(8));

/** A multiply-shift hash with two lanes that feed each other. */
export class Digest {
  words = 0;
  #low = 1;
  #high = 2;

  constructor(seed: Uint8Array) {
    for (let at = 0; at < 8; at++) this.#mix(seed[at]!);
  }

  get value(): number {
    this.#mix(0);
    return (this.#high >>> 11) * 2 ** 32 + (this.#low >>> 0);
  }

  add(values: readonly SqlValue[]): void {
    this.#mix(values.length);
    for (const value of values) {
      if (value === null) this.#mix(0);
      else if (typeof value === 'string') {
        this.#mix(value.length * 8 + 1);
        for (let at = 0; at < value.length; at++) this.#mix(value.charCodeAt(at));
      } else if (typeof value === 'object') {
        this.#mix(value.length * 8 + 2);
        for (let at = 0; at < value.length; at++) this.#mix(value[at]!);
      } else this.#number(value);
    }
  }

  #number(value: number | bigint): void {
    if (typeof value === 'number') BITS.setFloat64(0, value);
    else BITS.setBigInt64(0, value);
    this.#mix(typeof value === 'number' ? 3 : 4);
    this.#mix(BITS.getInt32(0));
    this.#mix(BITS.getInt32(4));
  }

  #mix(word: number): void {
    const low = Math.imul(this.#low ^ word, 0x85ebca6b);
    const high = Math.imul(this.#high + (low ^ (low >>> 15)), 0xc2b2ae35);
    this.#high = high ^ (high >>> 16);
    this.#low = (low + this.#high) | 0;
    this.words++;
  }
}
