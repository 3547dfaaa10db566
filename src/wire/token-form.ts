/** How tokens of the cluster and JWTs are told from the API secret, and where a token may be sent as it is. */

/** The public id in a token of the cluster: `qlt_`, 12 hexadecimal digits of id, 32 of secret. */
export function tokenId(token: string): string | undefined {
  return /^qlt_([\da-f]{12})[\da-f]{32}$/.exec(token)?.[1];
}

/** Whether it looks like a signed JWT. */
export function isJwt(token: string): boolean {
  return /^ey[\w-]+\.e[\w-]+\.[\w-]+$/.test(token);
}

/** A WebSocket's handshake shows no token but a JWT; a request shows any, so that others must not be able to read it. */
export function mayCarry(token: string | undefined, url: string): boolean {
  if (token === undefined || url.startsWith('wss:')) return true;
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(url).hostname);
}
