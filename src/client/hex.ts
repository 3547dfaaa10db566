/** Encodes a few bytes in hexadecimal. A library's encoder would add 2% to the bundle of `connectSql`. */
export function hexOf(bytes: Uint8Array): string {
  let text = '';
  for (const byte of bytes) text += (byte + 256).toString(16).slice(1);
  return text;
}
