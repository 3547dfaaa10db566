/** libSQL clients can send a key of their own, `remoteEncryptionKey`. A node encrypts only with its `encryptionKey`. */
import type { ApiContext } from '../../../api/context.ts';
import { badRequest } from '../../../util/error.ts';

/** For a client that has sent a key. Throws `BAD_REQUEST` if its data would be stored as plain text. */
export function requireEncryption({ isEncrypted }: ApiContext): void {
  if (isEncrypted) return;
  // These clients show only the message.
  throw badRequest(
    'remoteEncryptionKey would encrypt nothing, so the request was not run: remove it, or set encryptionKey on every node',
  );
}
