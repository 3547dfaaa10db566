/** Encryption at rest on the server runtimes. A node without a key does not load it. */
import { randomBytes } from 'node:crypto';
import { type EncryptionKeys, keysIn } from '../../config/encryption.ts';
import type { FileFolder } from '../../platform/files.ts';
import { isEncrypted, refuseEncrypted } from '../../storage/encryption/detect.ts';
import { ephemeralFolder, openEncryptedFolder } from '../../storage/encryption/folder.ts';
import { readKeyFile } from '../../storage/encryption/key-file.ts';
import { createSystemEntropy } from '../entropy.ts';
import { nodeCipher } from './cipher.ts';
import { openNodeFolder } from './files.ts';
import { existsSync } from './unhooked-fs.ts';

const CIPHER = { cipher: nodeCipher, entropy: createSystemEntropy() };

export function generateEncryptionKey(): string {
  return randomBytes(32).toString('hex');
}

/**
 * Opens a locked directory with `keys`, and begins a change if it had others. Throws
 * `ENCRYPTION_KEY` before it changes anything, or `STORAGE_FAILED`.
 */
export function withKeys(raw: FileFolder, keys: EncryptionKeys): FileFolder {
  const { encryptionKey, previousEncryptionKeys } = keys;
  return openEncryptedFolder(raw, {
    ...CIPHER,
    encryptionKey: encryptionKey ?? 'none',
    previousEncryptionKeys,
  });
}

/**
 * The keys, chosen from `given`, that open the directory at `path` as its last start did. Changes
 * nothing. Throws `ENCRYPTION_KEY`.
 */
export function storedKeys(path: string, given: EncryptionKeys): EncryptionKeys {
  const raw = existsSync(path) ? openNodeFolder(path) : null;
  if (raw === null || !isEncrypted(raw)) return { encryptionKey: null, previousEncryptionKeys: [] };
  const candidates = keysIn(given);
  if (candidates.length === 0) refuseEncrypted(raw);
  const { userKey, current } = readKeyFile(
    raw,
    candidates.map((key) => Buffer.from(key, 'hex')),
    CIPHER,
  );
  const key = Buffer.from(userKey).toString('hex');
  return current === 0
    ? { encryptionKey: null, previousEncryptionKeys: [key] }
    : { encryptionKey: key, previousEncryptionKeys: [] };
}

/** A directory for temporary files. Its key exists only in memory, so what a crash leaves is unreadable. */
export function openEphemeralFolder(path: string): FileFolder {
  return ephemeralFolder(openNodeFolder(path, { isScratch: true }), CIPHER);
}
