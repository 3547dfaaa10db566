/** WebSocket helpers for all runtimes: close codes, message conversion and the Raft endpoint. */

/** The code for a close initiated by Quorlite. */
export const CLOSE_CODE = 4000;
/** The code for a node that shuts down. */
export const GOING_AWAY = 1001;
/** A close frame allows 123 bytes of UTF-8. */
const REASON_BYTES = 120;

/** Truncates a reason to fit, at a character boundary. */
export function truncateReason(text: string): string {
  const bytes = new TextEncoder().encode(text);
  let end = Math.min(bytes.length, REASON_BYTES);
  // UTF-8 continuation bytes start with the bits 10.
  while ((bytes[end]! & 0xc0) === 0x80) end--;
  return new TextDecoder().decode(bytes.subarray(0, end));
}

/** Describes a close: the remote side's reason if it gave one, otherwise the code. */
export function describeClose(code: number, reason: string): string {
  return reason || (code === 1006 ? 'the connection broke' : `closed with code ${code}`);
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Text subprotocols carry the bytes as UTF-8. */
export function toMessage(bytes: Uint8Array, isText: boolean): Uint8Array<ArrayBuffer> | string {
  return isText ? decoder.decode(bytes) : (bytes as Uint8Array<ArrayBuffer>);
}

/** Returns null for an unexpected text message. */
export function fromMessage(data: unknown, isText: boolean): Uint8Array | null {
  if (data instanceof Uint8Array) return data;
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  return isText ? encoder.encode(data as string) : null;
}

/** The endpoint at which nodes connect to each other, relative to a node's URL. */
export const RAFT_PATH = '/raft';

/** Returns the endpoint's WebSocket URL for a node's `http`, `https`, `ws` or `wss` URL. */
export function raftEndpoint(url: string): string {
  const endpoint = new URL(url);
  if (endpoint.protocol === 'http:') endpoint.protocol = 'ws:';
  else if (endpoint.protocol === 'https:') endpoint.protocol = 'wss:';
  endpoint.pathname = endpoint.pathname.replace(/\/+$/, '') + RAFT_PATH;
  endpoint.search = '';
  endpoint.hash = '';
  return endpoint.href;
}
