/**
 * The seeded random number generator, the only source of randomness in simulations.
 * The algorithm is sfc32 (C. Doty-Humphrey, PractRand). It uses only integer operations, so it
 * gives the same output on every runtime. Streams are split by name, so an extra draw in one stream
 * does not shift the others.
 */
import { assert } from '../../../util/assert.ts';

const TWO_32 = 4294967296;

export function createRandom(seed: number | string): Random {
  return new Random(String(seed));
}

export class Random {
  readonly #origin: string;
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  constructor(origin: string) {
    this.#origin = origin;
    this.#a = hash(origin, 0x9e3779b9);
    this.#b = hash(origin, 0x85ebca6b);
    this.#c = hash(origin, 0xc2b2ae35);
    for (let i = 0; i < 12; i++) this.u32();
  }

  u32(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) + sum;
    this.#c |= 0;
    return sum >>> 0;
  }

  /** An integer from 0 to `limit` − 1; `limit` at most 2^32. */
  below(limit: number): number {
    assert(limit >= 1 && limit <= TWO_32, () => `a random number below ${limit}`);
    // Rejection sampling avoids modulo bias.
    const fair = TWO_32 - (TWO_32 % limit);
    let bits = this.u32();
    while (bits >= fair) bits = this.u32();
    return bits % limit;
  }

  /** An integer from `min` to `max`, inclusive. */
  between(min: number, max: number): number {
    return min + this.below(max - min + 1);
  }

  /** True with this probability, from 0 to 1. */
  chance(probability: number): boolean {
    return probability > 0 && this.u32() < probability * TWO_32;
  }

  pick<T>(items: readonly T[]): T {
    assert(items.length > 0, 'nothing to pick from');
    return items[this.below(items.length)]!;
  }

  shuffle<T>(items: readonly T[]): T[] {
    const out = [...items];
    for (let i = out.length - 1; i > 0; i--) {
      const j = this.below(i + 1);
      [out[i], out[j]] = [out[j]!, out[i]!];
    }
    return out;
  }

  fill(out: Uint8Array): void {
    for (let i = 0; i < out.length;) {
      let bits = this.u32();
      for (let k = 0; k < 4 && i < out.length; k++) {
        out[i++] = bits & 255;
        bits >>>= 8;
      }
    }
  }

  /** Derives a stream from this one's seed and `name`, independent of earlier draws. */
  split(name: string): Random {
    return new Random(`${this.#origin}/${name}`);
  }
}

/** A 32-bit string hash: MurmurHash3's mixing and finalizer, applied per UTF-16 code unit. */
function hash(text: string, seed: number): number {
  let h = seed | 0;
  for (let i = 0; i < text.length; i++) {
    h = Math.imul(h ^ text.charCodeAt(i), 0xcc9e2d51);
    h = (h << 15) | (h >>> 17);
    h = (Math.imul(h, 5) + 0x52dce729) | 0;
  }
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) | 0;
}
