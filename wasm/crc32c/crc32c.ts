/**
 * CRC-32C in WebAssembly. For inputs long enough to justify the copy, it is about four times as
 * fast as JavaScript.
 */

/** `crc32c.wat`, assembled and in base64. A test compares the two. */
export const CRC32C_MODULE: string =
  'AGFzbQEAAAABCAFgA39/fwF/AwIBAAUDAQAGBxACBm1lbW9yeQIAA3N1bQAACqABAZ0BAQJ/AkADQCAAIAFPDQEgAiAAKAIAcyEDIAAoAgQhBCADQQJ0QfwHcSgCgDggA0EGdkH8B3EoAoAwcyADQQ52QfwHcSgCgCggA0EWdkH8B3EoAoAgc3MgBEECdEH8B3EoAoAYIARBBnZB/AdxKAKAEHMgBEEOdkH8B3EoAoAIIARBFnZB/AdxKAIAc3NzIQIgAEEIaiEADAALCyACCw==';

const POLYNOMIAL = 0x82f63b78;
const TABLES = 8;
const TABLE_BYTES = 1024;
const BUFFER_AT = TABLES * TABLE_BYTES;
const BUFFER_BYTES = 256 * 1024;

interface Exports {
  readonly memory: WebAssembly.Memory;
  sum(at: number, end: number, crc: number): number;
}

/** Continues the checksum `previous` over `bytes`, whose length must be a multiple of 8. */
export type AlignedCrc32c = (bytes: Uint8Array, previous: number) => number;

/** Throws on runtimes that forbid compiling WebAssembly. */
export function createCrc32c(): AlignedCrc32c {
  const code = Uint8Array.from(atob(CRC32C_MODULE), (letter) => letter.charCodeAt(0));
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(code));
  const { memory, sum } = exports as unknown as Exports;
  fillTables(new Int32Array(memory.buffer, 0, (TABLES * TABLE_BYTES) / 4));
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

function fillTables(tables: Int32Array): void {
  for (let n = 0; n < 256; n++) {
    let crc = n;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[n] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const previous = tables[at - 256]!;
    tables[at] = (previous >>> 8) ^ tables[previous & 255]!;
  }
}
