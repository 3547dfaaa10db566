/**
 * How a commit gets past the writes that wait for its own lock. They can take all sequences of the node's session (`sessionWindow`);
 * the commit then takes effect once by an idempotency key.
 */
import { type Entropy, randomId } from '../../platform/contract.ts';
import { KEY_HASH_BYTES } from '../../wire/command.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { COMMIT_CODE } from '../../wire/operation.ts';
import type { WriteRequest } from '../contract.ts';
import { codeOf } from '../writes/encode-command.ts';

/** Whether `request` is a commit for which `error` says that the node's session has no room. */
export function isCrowdedOut(request: WriteRequest, error: QuorliteError): boolean {
  const isOfNode = !request.session && !request.key;
  return isOfNode && error.code === 'OVERLOADED' && codeOf(request) === COMMIT_CODE;
}

/** The same request with a key that nobody else has. */
export function withOwnKey(request: WriteRequest, entropy: Entropy): WriteRequest {
  const key = `${randomId(entropy)} ${randomId(entropy)}`;
  return { ...request, key: { scope: '', key, hash: new Uint8Array(KEY_HASH_BYTES) } };
}
