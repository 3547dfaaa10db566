/**
 * Long texts on servers: ASCII is decoded in a seventh of the time that `TextDecoder` takes, other UTF-8 in a quarter (Node.js 20),
 * and checked in a thirtieth.
 */
import { Buffer, isAscii, isUtf8, transcode } from 'node:buffer';
import type { QuickText } from '../../wire/bytes.ts';

/** Deno's `TextDecoder` is the faster one. */
const TRANSCODES = process.versions['deno'] === undefined;
/** First byte of a byte-order mark. */
const MARK = 0xef;

/** What `node:buffer` can do. */
export const quickText: QuickText = {
  decode(bytes) {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    if (isAscii(bytes)) return buffer.toString('latin1');
    if (!TRANSCODES || bytes[0] === MARK || !isUtf8(bytes)) return null;
    return transcode(buffer, 'utf8', 'utf16le').toString('utf16le');
  },
  isUtf8,
};
