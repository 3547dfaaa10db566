/** Finds a token in its header, and compares two without telling where they differ. */

/** The token of `Bearer TOKEN`; null without a header, '' for another form. The scheme is case-insensitive (RFC 9110). */
export function bearerToken(header: string | null): string | null {
  if (!header) return null;
  const scheme = header.slice(0, 7);
  return scheme === 'Bearer ' || scheme.toLowerCase() === 'bearer ' ? header.slice(7).trim() : '';
}

/** Takes as many steps as the token is long, wherever it differs and however long the secret is. */
export function isSecret(token: string, secret: string): boolean {
  let difference = token.length ^ secret.length;
  for (let i = 0; i < token.length; i++) {
    difference |= token.charCodeAt(i) ^ secret.charCodeAt(i % secret.length);
  }
  return difference === 0;
}
