/** Records that a cluster keeps about itself in the store. Their bodies are unencrypted JSON without user data. */
import type { LogIndex } from '../../wire/entry.ts';
import type { BackupStore } from '../stores/contract.ts';
import { getObject, putObject, unlessDamaged } from './object.ts';

/**
 * The related clusters that a running cluster has found in the store. One that was there before this cluster's first
 * backup has the last index that it had uploaded by then. One that was found later has null.
 */
export interface Relatives {
  readonly [cluster: string]: LogIndex | null;
}

/** A reading of the retention clock. */
export interface AgeMark {
  /** The last index that was backed up. */
  readonly index: LogIndex;
  readonly wall: number;
  /** Totals of the time that leaders have measured, and of the time between leaders, which only dates show. */
  readonly measuredMs: number;
  readonly assumedMs: number;
}

interface Records {
  readonly relatives: Relatives;
  /** Oldest first. */
  readonly ages: readonly AgeMark[];
  /** Exists if the cluster's data was deleted on purpose. */
  readonly deleted: Record<string, never>;
}

/** Returns null if the record is missing or damaged. */
export async function readClusterRecord<Kind extends keyof Records>(
  store: BackupStore,
  kind: Kind,
  cluster: string,
): Promise<Records[Kind] | null> {
  const object = await unlessDamaged(getObject(store, `${kind}/${cluster}`));
  return object && JSON.parse(new TextDecoder().decode(object.body));
}

export function writeClusterRecord<Kind extends keyof Records>(
  store: BackupStore,
  kind: Kind,
  cluster: string,
  record: Records[Kind],
): Promise<void> {
  const body = new TextEncoder().encode(JSON.stringify(record));
  return putObject(store, `${kind}/${cluster}`, {}, body);
}
