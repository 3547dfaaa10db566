/** Persists the node's identity, including the log progress that it has seen of each peer. */
import { isDescriptorShortage } from '../../platform/files.ts';
import type { Identity, IdentityStore } from '../../storage/contract.ts';
import type { PeerDirectory } from '../peers/peer-directory.ts';
import type { Replica } from '../replica/replica.ts';
import type { DiskGuard } from '../space/disk-guard.ts';

export class NodeIdentity {
  #identity: Identity;
  readonly #store: IdentityStore;
  readonly #peers: PeerDirectory;
  readonly #replica: Replica;
  readonly #disk: DiskGuard;

  constructor(
    identity: Identity,
    store: IdentityStore,
    peers: PeerDirectory,
    replica: Replica,
    disk: DiskGuard,
  ) {
    this.#disk = disk;
    this.#identity = identity;
    this.#store = store;
    this.#peers = peers;
    this.#replica = replica;
  }

  get identity(): Identity {
    return this.#identity;
  }

  /** Replaces the identity durably. A failure returns false and stops the node (rule D3). */
  save(identity: Identity): boolean {
    try {
      this.#store.save(identity);
    } catch (error) {
      this.#replica.fail(error as Error);
      return false;
    }
    this.#identity = identity;
    return true;
  }

  /** Records the log progress of each replica, which only the leader knows. */
  recordProgress(): void {
    const { raft } = this.#replica;
    if (raft.role !== 'leader') return;
    for (const { replica, match } of raft.progress()) {
      this.#peers.acknowledged(replica, Math.min(match, raft.commit));
    }
  }

  /**
   * Persists the recorded progress of the current members. It only helps to detect a peer's data
   * loss, so it is not worth stopping a node whose disk is nearly out of space, or that has no free descriptor.
   */
  savePeers({ inBackground = false }: { inBackground?: boolean } = {}): void {
    if (this.#disk.isCritical) return;
    const { members } = this.#replica.raft.membership;
    const peers = this.#peers.memory(new Set(members.map(({ replica }) => replica)));
    const identity = { ...this.#identity, peers };
    const replica = this.#replica;
    const avoidsBlocking = inBackground || replica.diskHealth.isSlow;
    function failed(error: Error): void {
      if (!isDescriptorShortage(error)) replica.fail(error);
    }
    if (this.#store.saveInBackground && avoidsBlocking && !replica.stopped) {
      this.#identity = identity;
      this.#store.saveInBackground(identity, failed);
    } else if (!replica.diskHealth.hungError) {
      try {
        this.#store.save(identity);
        this.#identity = identity;
      } catch (error) {
        failed(error as Error);
      }
    }
  }
}
