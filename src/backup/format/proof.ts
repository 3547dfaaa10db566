/** How a verification tells the cluster that it passed: by a note in the store, so that it may run wherever the private key is. */
import type { LogIndex } from '../../wire/entry.ts';
import type { BackupStore } from '../stores/contract.ts';
import { getHeader, putObject, unlessDamaged } from './object.ts';

/** A backup that was restored, and had the recorded hash. */
export interface Proof {
  readonly chain: string;
  /** Up to which entry, and the log's clock there. */
  readonly index: LogIndex;
  readonly wall: number;
  /** When, milliseconds since 1970. */
  readonly provenAt: number;
}

/** Takes the place of the cluster's last proof. */
export function writeProof(store: BackupStore, cluster: string, proof: Proof): Promise<void> {
  return putObject(store, `proofs/${cluster}`, proof);
}

/** Null when there is none. */
export function readProof(store: BackupStore, cluster: string): Promise<Proof | null> {
  return unlessDamaged(getHeader<Proof>(store, `proofs/${cluster}`));
}
