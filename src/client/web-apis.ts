/** Checks for the web APIs that clients need, and that some runtimes lack. */
import { QuorliteError } from '../util/error.ts';

/** The remedy for any missing API. */
export const POLYFILL_HINT = 'load a polyfill before Quorlite, or use a runtime that has this API';

/** Throws `NOT_SUPPORTED` unless each name, such as `fetch` or `performance.now`, is a function. */
export function requireApis(names: readonly string[], hint: string = POLYFILL_HINT): void {
  for (const name of names) {
    let found: unknown = globalThis;
    for (const part of name.split('.')) found = Object(found)[part];
    if (typeof found !== 'function')
      throw new QuorliteError('NOT_SUPPORTED', `this runtime lacks ${name}`, { hint });
  }
}

/** Checks on each use, because a client that only reads may need no random bytes. */
export function fillRandom(out: Uint8Array): Uint8Array {
  requireApis(['crypto.getRandomValues']);
  return crypto.getRandomValues(out as Uint8Array<ArrayBuffer>);
}
