/** How a link, which carries bytes, runs over a WebSocket whose subprotocol has messages of text: as UTF-8. */

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** What a socket sends for `bytes`. */
export function toMessage(bytes: Uint8Array, isText: boolean): Uint8Array<ArrayBuffer> | string {
  return isText ? decoder.decode(bytes) : (bytes as Uint8Array<ArrayBuffer>);
}

/** The bytes of a message; null for text where none is expected. */
export function fromMessage(data: unknown, isText: boolean): Uint8Array | null {
  if (data instanceof Uint8Array) return data;
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  return isText ? encoder.encode(data as string) : null;
}
