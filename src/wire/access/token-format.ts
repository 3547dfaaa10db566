/**
 * Distinguishes cluster tokens and JWTs from the API secret, and decides where a token may be sent
 * in clear.
 */
import { badRequest } from '../../util/error.ts';

/**
 * Returns the current token. It is called when the first connection or request needs one, shortly before a JWT expires,
 * and after a node has refused the token as invalid or for a missing right. `refused` is true in the last case, so that a
 * cache can be bypassed.
 */
export type TokenFunction = (request: { readonly refused: boolean }) => string | Promise<string>;

/**
 * The public id of a cluster token. Its format is `qlt_`, 12 hexadecimal digits of id, and 32 of
 * secret.
 */
export function tokenId(token: string): string | undefined {
  return /^qlt_([\da-f]{12})[\da-f]{32}$/.exec(token)?.[1];
}

/** Whether it looks like a signed JWT. */
export function isJwt(token: string): boolean {
  return /^ey[\w-]+\.e[\w-]+\.[\w-]+$/.test(token);
}

/**
 * Whether the token may be sent as it is: only over TLS or to loopback. An HTTP request exposes any
 * token, while the WebSocket handshake exposes only a JWT.
 */
export function maySendToken(token: string | undefined, url: string): boolean {
  if (token === undefined || url.startsWith('wss:')) return true;
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname);
}

/** The value of an `Authorization` header. Throws `BAD_REQUEST` itself, because the error of `fetch` would quote the token. */
export function bearerHeader(token: string): string {
  if (/^[\t\x20-\x7e\x80-\xff]*[\r\n]*$/.test(token)) return `Bearer ${token}`;
  throw badRequest(
    'the token has a line break or another character that HTTP cannot send',
    'a token file must contain only the token',
  );
}
