/** The public API of offline mode: `startNode({ observe, offline: true })`. */
import type { QuorliteError } from '../wire/error.ts';

/**
 * Why the outbox is not being sent.
 *
 * - `restored`: the cluster was restored from a backup that lacks confirmed writes of this device.
 * - `other-cluster`: the URLs now lead to another database.
 * - `other-user`: the token belongs to another user than the pending writes.
 * - `expired`: the writes are so old that the cluster no longer knows whether it has applied them.
 */
export type HoldReason = 'restored' | 'other-cluster' | 'other-user' | 'expired';

/** The state of synchronization. The object is immutable, and is replaced only when a field changes. */
export interface SyncStatus {
  /** Whether the device is connected to the cluster. */
  readonly online: boolean;
  /** The number of writes that the cluster has neither applied nor rejected yet. */
  readonly pending: number;
  /** The number of rejected writes that have not been dismissed. */
  readonly rejected: number;
  /** Set while the outbox waits for `resume` or `discard`. New writes fail meanwhile. */
  readonly held: HoldReason | null;
  /** The reason why the device is offline, or why its last upload failed. Null when there is none. */
  readonly lastError: QuorliteError | null;
}

export interface Sync {
  /** Returns the current status. */
  status(): SyncStatus;
  /** Calls `listener` whenever the status changes. Returns a function that removes the listener. */
  onStatus(listener: (status: SyncStatus) => void): () => void;
}
