/** The id under which the cluster records the offline writes of a user. */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';

const USER_BYTES = 12;

/** `name` is the name of a stored token, or the subject of a JWT. */
export function userId(kind: 'token' | 'jwt', name: string): string {
  return bytesToHex(sha256(new TextEncoder().encode(`${kind}:${name}`)).subarray(0, USER_BYTES));
}
