/**
 * The record of a successful backup verification. It is written to the store and not to the
 * cluster, so that verification can run on any machine that has the private key.
 */
import type { LogIndex } from '../../wire/entry.ts';
import type { BackupStore } from '../stores/contract.ts';
import { getHeader, putObject, unlessDamaged } from './object.ts';

export interface VerificationRecord {
  readonly chain: string;
  /** The last verified entry, and the log's clock at that entry. */
  readonly index: LogIndex;
  readonly wall: number;
  /** Time of the verification, in milliseconds since 1970. */
  readonly provenAt: number;
}

/** Replaces the cluster's previous record. */
export function writeVerificationRecord(
  store: BackupStore,
  cluster: string,
  proof: VerificationRecord,
): Promise<void> {
  return putObject(store, `proofs/${cluster}`, proof);
}

export function readVerificationRecord(
  store: BackupStore,
  cluster: string,
): Promise<VerificationRecord | null> {
  return unlessDamaged(getHeader<VerificationRecord>(store, `proofs/${cluster}`));
}
