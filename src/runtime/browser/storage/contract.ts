/** What storage in a browser is: a place with a name, and what is opened there. */
import type { NodeStorage } from '../../../node/recovery/recover.ts';
import type { Platform } from '../../../platform/contract.ts';
import type { SyncMode } from '../../../storage/contract.ts';

/** Identifies a node's storage in a browser. Create it with `opfs`, `indexedDb` or `memory`. */
export interface BrowserStorage {
  /** The storage backend. */
  readonly kind: 'opfs' | 'indexeddb' | 'memory';
  /** Identifies the storage within its origin: at most 64 letters, digits, dots, dashes and underscores. */
  readonly name: string;
}

/** What a node keeps, and when that which others must not hear earlier is durable. */
export interface OpenedStorage extends NodeStorage {
  /** Whether something that was saved is not durable yet. */
  readonly isDirty: () => boolean;
  readonly whenClean: (run: () => void) => void;
  close(): Promise<void>;
}

/** Opens a storage, which the caller holds the lock of. Rejects with `STORAGE_FAILED` or `NOT_SUPPORTED`. */
export type OpenStorage = (
  name: string,
  sync: SyncMode,
  platform: Platform,
) => Promise<OpenedStorage>;
