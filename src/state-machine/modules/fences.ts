/**
 * Preserves the numbers that must never decrease (fencing tokens, versions of volatile caches), and restarts the change
 * feed, when a database's data is replaced.
 */

import type { LogIndex } from '../../wire/entry.ts';
import { arrival, arrivalIn } from '../history/arrival.ts';
import { positionAt } from '../history/numbering.ts';
import { emptySegment, HEAD } from './changes/segments.ts';
import { changes } from './changes/state.ts';
import type { RecordModule } from './contract.ts';
import { locks } from './locks.ts';
import type { ModuleRecords } from './records.ts';
import { epochs, NO_EPOCH } from './volatile.ts';

/** More fencing tokens or versions than a cluster issues per millisecond. */
export const VERSIONS_PER_MS = 1000;
/** Maximum floor for fencing tokens and versions. */
export const MAX_FLOOR: number = 2 ** 52;

export type RecordsOf = <V>(module: RecordModule<V>) => Pick<ModuleRecords<V>, 'get' | 'set'>;

/** Makes the fencing tokens of a database continue above `floor`. */
export function raiseFencingTokens(recordsOf: RecordsOf, floor: number): void {
  const tokens = recordsOf(locks);
  tokens.set('', Math.max(floor, (tokens.get('') as number | undefined) ?? 0));
}

/** Makes versions in later volatile epochs continue above `floor`. Only the epochs of `main` are used. */
export function raiseVolatileVersions(recordsOf: RecordsOf, floor: number): void {
  const [number, first, ceiling, ...founders] = recordsOf(epochs).get('') ?? NO_EPOCH;
  recordsOf(epochs).set('', [number, first, Math.max(floor, ceiling), ...founders]);
}

/**
 * Restarts the feed after `index`. Earlier listeners get `INDEX_GONE`, and must read the tables
 * again.
 */
export function restartFeed(recordsOf: RecordsOf, index: LogIndex): void {
  const head = recordsOf(changes).get(HEAD);
  if (!head?.index) return;
  const { number } = head;
  const position = positionAt({ index, numbering: arrivalIn(recordsOf(arrival)) });
  recordsOf(changes).set(
    HEAD,
    emptySegment({ index: position, part: 0, number, floor: number, endsAt: 0 }),
  );
}
