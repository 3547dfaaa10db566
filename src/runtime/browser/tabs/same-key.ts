/**
 * Makes sure that the tabs of a node have one encryption key. Otherwise a tab could read without the key, or write
 * unencrypted data although it has one. Each tab holds a shared Web Lock that is named after a hash of its key.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { QuorliteError } from '../../../util/error.ts';
import type { ResolvedBrowserConfig } from '../config.ts';
import { nodeLockName, RELEASE_MS } from '../storage/locations.ts';
import { withLock } from '../web-locks.ts';

/** Runs `work` under that lock, until `released` aborts. Rejects with `ENCRYPTION_KEY` while a tab has another key, or none. */
export function withSameKey(
  locks: LockManager,
  { storage, node }: ResolvedBrowserConfig,
  released: AbortSignal,
  work: () => Promise<void>,
): Promise<void> {
  const prefix = `${nodeLockName(storage)}:key:`;
  const own = prefix + bytesToHex(sha256(new TextEncoder().encode(prefix + node.encryptionKey)));
  return withLock(own, { mode: 'shared' }, released, async () => {
    const signal = AbortSignal.timeout(RELEASE_MS);
    for (const { name } of (await locks.query()).held ?? []) {
      if (name === own || !name?.startsWith(prefix)) continue;
      await locks
        .request(name, { signal }, () => {})
        .catch(() => {
          throw new QuorliteError(
            'ENCRYPTION_KEY',
            `another tab uses the storage '${storage.name}' with a different encryptionKey`,
            { hint: 'use the same key, or close that tab; nothing was changed' },
          );
        });
    }
    return work();
  });
}
