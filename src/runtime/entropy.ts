/** System entropy from Web Crypto, which all runtimes have. */
import type { Entropy } from '../platform/contract.ts';

/** The limit of one `getRandomValues` call. */
const RANDOM_BYTES_MAX = 65_536;
/** Small requests are served from a pool to save system calls. Bytes are wiped after use. */
const POOL_BYTES = 8192;

export function createSystemEntropy(): Entropy {
  const pool = new Uint8Array(POOL_BYTES);
  let used = POOL_BYTES;
  return {
    fill(out) {
      if (out.length > POOL_BYTES / 16) {
        fillFromSystem(out);
        return;
      }
      if (used + out.length > POOL_BYTES) {
        fillFromSystem(pool);
        used = 0;
      }
      for (let i = 0; i < out.length; i++) {
        out[i] = pool[used]!;
        pool[used++] = 0;
      }
    },
  };
}

function fillFromSystem(out: Uint8Array): void {
  for (let at = 0; at < out.length; at += RANDOM_BYTES_MAX) {
    // The cast excludes shared memory, which `getRandomValues` rejects.
    crypto.getRandomValues(out.subarray(at, at + RANDOM_BYTES_MAX) as Uint8Array<ArrayBuffer>);
  }
}
