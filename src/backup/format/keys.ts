/** The keys of encrypted backups, which are age's: how they are made, read from a file's text, and told apart by fingerprint. */
import { QuorliteError } from '../../wire/error.ts';
import { sha256 } from '../bytes.ts';

/** The library, loaded when something is encrypted. */
export function loadAge(): Promise<typeof import('./age.ts')> {
  return import('./age.ts');
}

/** The private keys in the text of a key file. Throws `CONFIG_INVALID`. */
export function parseIdentities(text: string): string[] {
  const identities = text.match(/AGE-SECRET-KEY-[A-Z\d-]+/g);
  if (identities !== null) return identities;
  throw new QuorliteError('CONFIG_INVALID', 'the private key has no line AGE-SECRET-KEY-1…', {
    hint: 'pass the key file from quorlite backup keygen; age1… is the public key',
  });
}

/** The public key of a private one. Throws `CONFIG_INVALID`. */
export async function recipientOf(identity: string): Promise<string> {
  const { identityToRecipient } = await loadAge();
  try {
    return await identityToRecipient(identity);
  } catch {
    // The library's message repeats the key.
    throw new QuorliteError('CONFIG_INVALID', 'the private key is truncated or mistyped');
  }
}

/** 16 digits that name a public key. */
export async function fingerprintOf(recipient: string): Promise<string> {
  return (await sha256(new TextEncoder().encode(recipient))).slice(0, 16);
}
