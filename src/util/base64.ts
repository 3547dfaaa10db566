/**
 * Base64 (RFC 4648, section 4) for bytes in JSON. It uses lookup tables, because `btoa` and `atob`
 * need an intermediate string.
 */

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
const PADDING = 61;
const CODES: Uint8Array = Uint8Array.from(ALPHABET, (letter) => letter.charCodeAt(0));
const VALUES: Int8Array = new Int8Array(128).fill(-1);
CODES.forEach((code, value) => {
  VALUES[code] = value;
});
const ascii = new TextDecoder();

/**
 * Bytes as Base64 with padding.
 *
 * @example
 * encodeBase64(Uint8Array.of(1, 2)); // 'AQI='
 */
export function encodeBase64(bytes: Uint8Array): string {
  const out = new Uint8Array(Math.ceil(bytes.length / 3) * 4);
  let at = 0;
  let i = 0;
  for (; i + 2 < bytes.length; i += 3) {
    const three = (bytes[i]! << 16) | (bytes[i + 1]! << 8) | bytes[i + 2]!;
    out[at++] = CODES[three >> 18]!;
    out[at++] = CODES[(three >> 12) & 63]!;
    out[at++] = CODES[(three >> 6) & 63]!;
    out[at++] = CODES[three & 63]!;
  }
  const rest = bytes.length - i;
  if (rest > 0) {
    const last = (bytes[i]! << 16) | (rest === 2 ? bytes[i + 1]! << 8 : 0);
    out[at++] = CODES[last >> 18]!;
    out[at++] = CODES[(last >> 12) & 63]!;
    out[at++] = rest === 2 ? CODES[(last >> 6) & 63]! : PADDING;
    out[at] = PADDING;
  }
  return ascii.decode(out);
}

/**
 * Decodes Base64 with or without padding. Returns null for invalid characters, an invalid length or
 * nonzero trailing bits, so each byte string has one encoding apart from padding.
 */
export function decodeBase64(text: string): Uint8Array | null {
  let length = text.length;
  if (length % 4 === 0 && length > 0 && text.charCodeAt(length - 1) === PADDING) {
    length -= text.charCodeAt(length - 2) === PADDING ? 2 : 1;
  }
  const rest = length % 4;
  if (rest === 1) return null;
  const out = new Uint8Array(Math.floor((length * 3) / 4));
  let at = 0;
  let invalid = 0;
  let bits = 0;
  const whole = length - rest;
  for (let i = 0; i < whole; i += 4) {
    const first = sixBits(text, i);
    const second = sixBits(text, i + 1);
    const third = sixBits(text, i + 2);
    const fourth = sixBits(text, i + 3);
    invalid |= first | second | third | fourth;
    out[at++] = (first << 2) | (second >> 4);
    out[at++] = (second << 4) | (third >> 2);
    out[at++] = (third << 6) | fourth;
  }
  for (let i = whole; i < length; i++) {
    const value = sixBits(text, i);
    invalid |= value;
    bits = (bits << 6) | (value & 63);
  }
  if (invalid < 0) return null;
  if (rest === 2) {
    if (bits & 15) return null;
    out[at] = bits >> 4;
  } else if (rest === 3) {
    if (bits & 3) return null;
    out[at++] = bits >> 10;
    out[at] = bits >> 2;
  }
  return out;
}

/** Six bits, or −1. */
function sixBits(text: string, at: number): number {
  const code = text.charCodeAt(at);
  return code < 128 ? VALUES[code]! : -1;
}
