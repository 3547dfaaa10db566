/**
 * The identity of a cluster that succeeds another one, after `cluster recover` or a
 * restore. Its id is new, so that old members are rejected. The id keeps the first seven digits,
 * which lets a restore recognise related backups.
 */
import { type Platform, randomId } from '../../platform/contract.ts';
import type { Identity } from '../../storage/contract.ts';

/** Ids that differ in their last seven hexadecimal digits only. */
const FAMILY = 2 ** 28;

/** The prefix that the ids of all related clusters have. */
export function familyOf(cluster: string): string {
  return cluster.slice(0, -7);
}

/** Whether one cluster descends from the other, or both from a third. */
export function areRelated(a: string, b: string): boolean {
  return familyOf(a) === familyOf(b);
}

/**
 * The identity of the new cluster's first member, derived from the old identity if there is one.
 */
export function successorIdentity(old: Partial<Identity> | null, platform: Platform): Identity {
  const before = old?.cluster || randomId(platform.entropy);
  const own = before % FAMILY;
  const step = 1 + (randomId(platform.entropy) % (FAMILY - 1));
  return {
    replica: randomId(platform.entropy),
    cluster: before - own + ((own + step) % FAMILY),
    boot: old?.boot ?? 1,
    lineage: old?.lineage ?? [],
    osBootId: platform.osBootId,
    relaxed: old?.relaxed ?? false,
    promise: '',
    peers: [],
    engine: old?.engine,
  };
}

/** Adapts a callback of a store or state machine to a promise. */
export function settled(start: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => {
      if (error) reject(error);
      else resolve();
    });
  });
}
