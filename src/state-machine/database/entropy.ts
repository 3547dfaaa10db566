/** The random numbers of replicated SQL. */
import { sha256 } from '@noble/hashes/sha2.js';
import { SEED_BYTES } from '../../wire/command.ts';

const ENTROPY_BLOCK_BYTES = 32;

/**
 * The bytes behind `random()` in a write: SHA-256 in counter mode over (entry seed, command
 * ordinal, block number). They are the same on every replica and in every attempt, and are computed
 * only on demand.
 */
export class CommandEntropy {
  readonly #input = new Uint8Array(SEED_BYTES + 8);
  readonly #view = new DataView(this.#input.buffer);
  #block = 0;

  seed(seed: Uint8Array): void {
    this.#input.set(seed);
  }

  /** Restarts the stream for command `ordinal`. */
  start(ordinal: number): void {
    this.#view.setUint32(SEED_BYTES, ordinal, true);
    this.#block = 0;
  }

  fill(out: Uint8Array): void {
    for (let at = 0; at < out.length; at += ENTROPY_BLOCK_BYTES) {
      this.#view.setUint32(SEED_BYTES + 4, this.#block++, true);
      out.set(sha256(this.#input).subarray(0, out.length - at), at);
    }
  }
}
