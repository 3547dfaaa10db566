/**
 * Fast UTF-8 routines from `node:buffer`. On Node.js 20, long ASCII decodes 7 times as fast as with
 * `TextDecoder`, other UTF-8 4 times, and validation is 30 times as fast.
 */
import { Buffer, isAscii, isUtf8, transcode } from 'node:buffer';
import type { NativeUtf8 } from '../../wire/bytes.ts';

/** On Deno, `TextDecoder` is faster. */
const TRANSCODES = process.versions['deno'] === undefined;
/** First byte of a byte-order mark. */
const MARK = 0xef;

export const quickText: NativeUtf8 = {
  decode(bytes) {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    if (isAscii(bytes)) return buffer.toString('latin1');
    if (!TRANSCODES || bytes[0] === MARK || !isUtf8(bytes)) return null;
    return transcode(buffer, 'utf8', 'utf16le').toString('utf16le');
  },
  isUtf8,
};
