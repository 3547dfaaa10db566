/** Converts between a link's bytes and WebSocket messages. Text subprotocols use UTF-8. */

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function toMessage(bytes: Uint8Array, isText: boolean): Uint8Array<ArrayBuffer> | string {
  return isText ? decoder.decode(bytes) : (bytes as Uint8Array<ArrayBuffer>);
}

/** Returns null for an unexpected text message. */
export function fromMessage(data: unknown, isText: boolean): Uint8Array | null {
  if (data instanceof Uint8Array) return data;
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  return isText ? encoder.encode(data as string) : null;
}
