/** The types of browser storage. */

import type { ResolvedConfig } from '../../../config/resolved-config.ts';
import type { NodeStorage } from '../../../node/recovery/recover.ts';
import type { FileFolder } from '../../../platform/files.ts';

/** Identifies a node's storage in a browser. Create it with `opfs`, `indexedDb` or `memory`. */
export interface BrowserStorage {
  /** The storage backend. */
  readonly kind: 'opfs' | 'indexeddb' | 'memory';
  /** Identifies the storage within its origin: at most 64 letters, digits, dots, dashes and underscores. */
  readonly name: string;
}

export interface OpenedStorage extends NodeStorage {
  /** For the outbox. Its changes are durable after `syncAsync`. */
  readonly files: FileFolder;
  /** Whether a saved identity is not yet durable. See `gated-links.ts`. */
  readonly isDirty: () => boolean;
  readonly whenClean: (run: () => void) => void;
  close(): Promise<void>;
}

export type StorageOptions = Pick<
  ResolvedConfig,
  'sync' | 'encryptionKey' | 'previousEncryptionKeys'
>;
