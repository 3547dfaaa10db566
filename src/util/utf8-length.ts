/** Measures strings as they are sent, without encoding them. */

const NOT_ASCII = /[^\0-\x7f]/;

/** The number of bytes of `text` in UTF-8. */
export function utf8Length(text: string): number {
  let bytes = text.length;
  for (let at = text.search(NOT_ASCII); at >= 0 && at < text.length; at++) {
    const code = text.charCodeAt(at);
    // A surrogate is half of four bytes.
    if (code > 0x7f) bytes += code < 0x800 || code >> 11 === 0x1b ? 1 : 2;
  }
  return bytes;
}
