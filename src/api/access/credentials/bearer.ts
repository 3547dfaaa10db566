/** Bearer token parsing and constant-time comparison. */

/**
 * Returns null if there is no header, and '' if it is not `Bearer TOKEN`. The scheme is
 * case-insensitive (RFC 9110).
 */
export function bearerToken(header: string | null): string | null {
  if (!header) return null;
  const scheme = header.slice(0, 7);
  return scheme === 'Bearer ' || scheme.toLowerCase() === 'bearer ' ? header.slice(7).trim() : '';
}

/** Constant-time comparison: the running time depends only on the length of `token`. */
export function equalsSecret(token: string, secret: string): boolean {
  let difference = token.length ^ secret.length;
  for (let i = 0; i < token.length; i++) {
    difference |= token.charCodeAt(i) ^ secret.charCodeAt(i % secret.length);
  }
  return difference === 0;
}
