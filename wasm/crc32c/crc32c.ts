/**
 * CRC-32C in WebAssembly. For inputs long enough to justify the copy, it is about four times as
 * fast as JavaScript.
 */
import { fromBase64 } from '@exodus/bytes/base64.js';
import { CRC32C_TABLES } from '../../src/util/crc32c.ts';

/** `crc32c.wat`, assembled and in base64. A test compares the two. */
export const CRC32C_MODULE: string =
  'AGFzbQEAAAABCAFgA39/fwF/AwIBAAUDAQAGBxACBm1lbW9yeQIAA3N1bQAACqABAZ0BAQJ/AkADQCAAIAFPDQEgAiAAKAIAcyEDIAAoAgQhBCADQQJ0QfwHcSgCgDggA0EGdkH8B3EoAoAwcyADQQ52QfwHcSgCgCggA0EWdkH8B3EoAoAgc3MgBEECdEH8B3EoAoAYIARBBnZB/AdxKAKAEHMgBEEOdkH8B3EoAoAIIARBFnZB/AdxKAIAc3NzIQIgAEEIaiEADAALCyACCw==';

const TABLE_BYTES = 1024;
const BUFFER_AT = CRC32C_TABLES.length * TABLE_BYTES;
const BUFFER_BYTES = 256 * 1024;

interface Exports {
  readonly memory: WebAssembly.Memory;
  sum(at: number, end: number, crc: number): number;
}

/** Continues the checksum `previous` over `bytes`, whose length must be a multiple of 8. */
export type AlignedCrc32c = (bytes: Uint8Array, previous: number) => number;

/** Throws on runtimes that forbid compiling WebAssembly. */
export function createCrc32c(): AlignedCrc32c {
  const code = fromBase64(CRC32C_MODULE);
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(code));
  const { memory, sum } = exports as unknown as Exports;
  for (const [k, table] of CRC32C_TABLES.entries())
    new Int32Array(memory.buffer, k * TABLE_BYTES).set(table);
  const buffer = new Uint8Array(memory.buffer, BUFFER_AT, BUFFER_BYTES);
  return (bytes, previous) => {
    let crc = ~previous;
    for (let at = 0; at < bytes.length; at += BUFFER_BYTES) {
      const piece = bytes.subarray(at, at + BUFFER_BYTES);
      buffer.set(piece);
      crc = sum(BUFFER_AT, BUFFER_AT + piece.length, crc);
    }
    return ~crc >>> 0;
  };
}
