/** Fast UTF-8 routines from `node:buffer`. They decode long ASCII, and validate any UTF-8, faster than `TextDecoder`. */
import { Buffer, isAscii, isUtf8 } from 'node:buffer';
import type { NativeUtf8 } from '../../wire/bytes.ts';

export const quickText: NativeUtf8 = {
  decode(bytes) {
    if (!isAscii(bytes)) return null;
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
  },
  isUtf8,
};
