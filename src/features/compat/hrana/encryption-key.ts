/** libSQL clients can send a key of their own, `remoteEncryptionKey`. A node encrypts only with its `encryptionKey`. */
import { badRequest, type QuorliteError } from '../../../util/error.ts';

/** Even an encrypted node refuses it, because the data could be read without that key. */
export function keyRefusal(): QuorliteError {
  // These clients show only the message.
  return badRequest(
    'remoteEncryptionKey would protect nothing, so the request was not run: remove it, set encryptionKey on every node, and control access with tokens',
  );
}
