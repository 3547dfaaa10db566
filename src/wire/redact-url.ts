/** Removes credentials from URLs for messages and logs. */

/** Also works on strings that are not valid URLs. */
export function withoutCredentials(url: string): string {
  return url.replace(/^([^/?#]*\/\/)[^/?#]*@/, '$1');
}
