/** AES-256-GCM from `node:crypto`, for Node.js, Deno and Bun. */
import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject } from 'node:crypto';
import type { CipherKey, EncryptOnce } from '../../storage/encryption/contract.ts';
import { QuorliteError } from '../../util/error.ts';

const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const OPTIONS = { authTagLength: TAG_BYTES };

let isSupported = false;

/** Older versions of Deno have these functions, but reject a key object. */
function requireSupport(key: KeyObject): void {
  if (isSupported) return;
  try {
    createCipheriv('aes-256-gcm', key, new Uint8Array(NONCE_BYTES), OPTIONS).final();
  } catch (cause) {
    throw new QuorliteError(
      'NOT_SUPPORTED',
      'this runtime lacks the cipher for encryption at rest',
      {
        hint: 'use Node.js, Bun, or Deno 2.9 or later',
        cause,
      },
    );
  }
  isSupported = true;
}

/** The `Cipher` of the server runtimes. Throws `NOT_SUPPORTED`. */
export function nodeCipher(bytes: Uint8Array): CipherKey {
  const key = createSecretKey(bytes);
  requireSupport(key);
  function prepare(nonce: Uint8Array): EncryptOnce {
    const cipher = createCipheriv('aes-256-gcm', key, nonce, OPTIONS);
    return (associated, plain, out) => {
      cipher.setAAD(associated);
      const text = cipher.update(plain);
      out.set(text);
      out.set(cipher.final(), text.length);
      out.set(cipher.getAuthTag(), plain.length);
    };
  }
  return {
    prepare,
    encrypt: (nonce, ...rest) => prepare(nonce)(...rest),
    decrypt(nonce, associated, sealed) {
      const end = sealed.length - TAG_BYTES;
      const decipher = createDecipheriv('aes-256-gcm', key, nonce, OPTIONS);
      decipher.setAAD(associated);
      decipher.setAuthTag(sealed.subarray(end));
      const text = decipher.update(sealed.subarray(0, end));
      let rest: Uint8Array;
      try {
        rest = decipher.final();
      } catch {
        return null;
      }
      const plain = rest.length === 0 ? text : Buffer.concat([text, rest]);
      // A `Buffer` would not copy in `slice`.
      return new Uint8Array(plain.buffer, plain.byteOffset, plain.length);
    },
  };
}
