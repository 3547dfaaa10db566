/** The age keys of encrypted backups: parsing, public key derivation and fingerprints. */
import { QuorliteError } from '../../util/error.ts';
import { sha256 } from '../bytes.ts';

/** Loads the age library, which only encrypted backups need. */
export function loadAge(): Promise<typeof import('./age.ts')> {
  return import('./age.ts');
}

/** Extracts the private keys from the contents of a key file. Throws `CONFIG_INVALID`. */
export function parseIdentities(text: string): string[] {
  const identities = text.match(/AGE-SECRET-KEY-[A-Z\d-]+/g);
  if (identities !== null) return identities;
  throw new QuorliteError('CONFIG_INVALID', 'the private key has no line AGE-SECRET-KEY-1…', {
    hint: 'pass the key file from quorlite backup keygen; age1… is the public key',
  });
}

/** Derives the public key from a private key. Throws `CONFIG_INVALID`. */
export async function recipientOf(identity: string): Promise<string> {
  const { identityToRecipient } = await loadAge();
  try {
    return await identityToRecipient(identity);
  } catch {
    // The library's message contains the key.
    throw new QuorliteError('CONFIG_INVALID', 'the private key is truncated or mistyped');
  }
}

/** Whether one private key decrypts what is encrypted to either list of fingerprints. */
export function shareKey(a: readonly string[], b: readonly string[]): boolean {
  return a.some((key) => b.includes(key));
}

/** Identifies a public key by 16 hexadecimal digits. */
export async function fingerprintOf(recipient: string): Promise<string> {
  return (await sha256(new TextEncoder().encode(recipient))).slice(0, 16);
}
