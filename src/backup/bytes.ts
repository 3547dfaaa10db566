/** Byte helpers for backup objects. */
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Bytes } from './stores/contract.ts';

/** Limit for an object, stored or decompressed; above the largest configurable entry. */
export const MAX_OBJECT_BYTES: number = 512 * 1024 * 1024;

export function join(chunks: readonly Uint8Array[]): Bytes {
  const whole = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole;
}

/** Returns the digest in hexadecimal. */
export async function sha256(bytes: Bytes): Promise<string> {
  return bytesToHex(new Uint8Array(await crypto.subtle.digest('SHA-256', bytes)));
}

/** Passes each chunk of a stream to `take`. Throws beyond `MAX_OBJECT_BYTES`. */
export async function drain(
  stream: ReadableStream<Uint8Array>,
  take: (chunk: Uint8Array) => void,
): Promise<void> {
  const reader = stream.getReader();
  let bytes = 0;
  for (let next = await reader.read(); !next.done; next = await reader.read()) {
    bytes += next.value.length;
    if (bytes > MAX_OBJECT_BYTES) {
      await reader.cancel();
      throw new RangeError(`more than ${MAX_OBJECT_BYTES} bytes`);
    }
    take(next.value);
  }
}
