/** WebSocket close codes and reasons. */

/** The code for a close initiated by Quorlite. */
export const CLOSE_CODE = 4000;
/** The code for a node that shuts down. */
export const GOING_AWAY = 1001;
/** A close frame allows 123 bytes of UTF-8. */
const REASON_BYTES = 120;

/** Truncates a reason to fit, at a character boundary. */
export function cutReason(text: string): string {
  const bytes = new TextEncoder().encode(text);
  let end = Math.min(bytes.length, REASON_BYTES);
  // UTF-8 continuation bytes start with the bits 10.
  while ((bytes[end]! & 0xc0) === 0x80) end--;
  return new TextDecoder().decode(bytes.subarray(0, end));
}

/** Describes a close: the remote side's reason if it gave one, otherwise the code. */
export function closedWith(code: number, reason: string): string {
  return reason || (code === 1006 ? 'the connection broke' : `closed with code ${code}`);
}
