/** Removes credentials from URLs for messages and logs. */

/** Also works on strings that are not valid URLs. */
export function withoutCredentials(url: string): string {
  return url.replace(/^([^/?#]*\/\/)[^/?#]*@/, '$1');
}

/**
 * An argument that was rejected, for an error message. It loses its credentials and query, and is cut short if it may be a
 * secret in the wrong place: a JWT, or a word as long as the shortest API secret.
 */
export function shownArgument(text: string): string {
  if (/^([\w+/=-]{16,}|ey[\w-]+\.[\w.-]+)$/.test(text)) return `${text.slice(0, 4)}…`;
  return withoutCredentials(text).replace(/([?#]).+/s, '$1…');
}

/** Removes the credentials and the query from every URL in a longer text. */
export function withoutUrlSecrets(text: string): string {
  return text.replace(/\/\/[^/?#\s"]*@/g, '//').replace(/(\/\/[^?#\s"]*[?#])[^\s"]+/g, '$1…');
}
