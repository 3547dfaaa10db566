/**
 * How a cluster begins that goes on from another one, after `cluster recover` or a restore. Its id is new, so that members of the old one are
 * refused; it begins with the same seven digits, by which a restore knows whose backups belong together.
 */
import { type Platform, randomId } from '../../platform/contract.ts';
import type { Identity, LogStore } from '../../storage/contract.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';

/** Ids that differ in their last seven hexadecimal digits only. */
const FAMILY = 2 ** 28;

/** Whether one of two clusters goes on from the other, or both from a third. */
export function areRelated(a: string, b: string): boolean {
  return a.slice(0, -7) === b.slice(0, -7);
}

/** The identity of its first member, from what is known of the storage before. */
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

/** Creates a log that begins behind a checkpoint, and closes it. */
export async function beginLog(
  log: LogStore,
  { index, term }: { readonly index: LogIndex; readonly term: Term },
): Promise<void> {
  log.open();
  try {
    const hardState = { term, vote: 0, commit: 0 };
    await settled((done) => log.append({ token: 1, hardState, entries: [], mustSync: true }, done));
    await settled((done) => log.reset(index, term, done));
  } finally {
    await settled((done) => log.close(done));
  }
}

/** A storage's or state machine's callback as a promise. */
export function settled(start: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => {
      if (error) reject(error);
      else resolve();
    });
  });
}
