/**
 * The module records that move with a database, and how the target stores them. `record-sender.ts` writes the parts. A part
 * is a list of changes, each after a tag. Records are encoded as in checkpoints, with the times of the source's clock.
 *
 *     position in MOVED             text key, record
 *     Tag.removed + that position   text key
 *     Tag.cacheEntries              uint last version, entries
 *     Tag.cacheRemoved              text cache, text key
 */
import { ByteReader, malformed } from '../../../wire/bytes.ts';
import type { DatabaseState } from '../../database-state.ts';
import { arrival, movedKeys } from '../../history/arrival.ts';
import { cache, type DurableCaches } from '../../modules/cache/state.ts';
import { readEntries } from '../../modules/cache/store/frozen.ts';
import type { Store } from '../../modules/cache/store/store.ts';
import { changes } from '../../modules/changes/state.ts';
import type { RecordModule } from '../../modules/contract.ts';
import { counters } from '../../modules/counters.ts';
import { locks } from '../../modules/locks.ts';
import type { ModuleRecords } from '../../modules/records.ts';
import { isGroup } from '../../modules/topics/records.ts';
import { topics } from '../../modules/topics/state.ts';
import { webhooks } from '../../modules/webhooks.ts';
import type { Sliced, TimeSlicer } from '../../time-slicing.ts';

export const Tag = { cacheEntries: 126, cacheRemoved: 127, removed: 128 } as const;

/** How far the target's replicated clock is ahead of the source's, at most. */
export interface Shift {
  /** As measured by the first part. It keeps the order in which events expire. */
  readonly firstMs: number;
  /** As measured by this part. The clocks may have drifted, and a lease must not end early. */
  readonly currentMs: number;
}

interface Moved<V> {
  readonly module: RecordModule<V>;
  shift(record: V, by: Shift): V;
}

function moved<V>(module: RecordModule<V>, shift: Moved<V>['shift'] = (record) => record): unknown {
  return { module, shift };
}

function later<T extends { readonly endsAt: number }>(record: T, { firstMs }: Shift): T {
  return { ...record, endsAt: record.endsAt + firstMs };
}

/** Append only. */
export const MOVED = [
  moved(counters, later),
  moved(locks, (queue, { currentMs: ms }) =>
    typeof queue === 'number'
      ? queue
      : queue.map((entry) => ({ ...entry, endsAt: entry.endsAt + ms, since: entry.since + ms })),
  ),
  moved(topics, (record, by) => {
    if (typeof record === 'number') return record;
    if (!isGroup(record)) return later(record, by);
    return { ...record, claims: record.claims.map((claim) => later(claim, by)) };
  }),
  moved(changes, later),
  moved(webhooks),
  moved(arrival),
  moved(movedKeys, later),
] as readonly Moved<unknown>[];

function recordsOf(state: DatabaseState, { section }: { section: string }): ModuleRecords<unknown> {
  return state.section(section) as ModuleRecords<unknown>;
}

function cachesOf(state: DatabaseState): Store {
  return (state.section(cache.section) as DurableCaches).store;
}

/** Removes the records of an earlier attempt. `seed` is random. */
export function* clearRecords(
  state: DatabaseState,
  seed: number,
  slicer: TimeSlicer,
): Sliced<void> {
  cachesOf(state).clearAll();
  cachesOf(state).seed = seed;
  for (const { module } of MOVED) {
    const records = recordsOf(state, module);
    for (const key of inRemovalOrder(Array.from(records.all(), ([key]) => key))) {
      records.put(key, null);
      if (slicer.due()) yield;
    }
  }
}

/** Events must be removed oldest first, and before the head of their topic. Their keys sort that way. */
export function inRemovalOrder(keys: string[]): string[] {
  return keys.sort();
}

/** Applies the changes of a part. Throws `BAD_REQUEST` or `CORRUPT` if it is malformed. */
export function* putRecords(
  state: DatabaseState,
  part: Uint8Array,
  by: Shift,
  slicer: TimeSlicer,
): Sliced<void> {
  const caches = cachesOf(state);
  for (const input = new ByteReader(part); input.remaining > 0;) {
    const tag = input.u8();
    if (tag === Tag.cacheEntries) putEntries(caches, input, by);
    else if (tag === Tag.cacheRemoved) {
      const [name, key] = [input.wholeText(), input.wholeText()];
      if (caches.get(name, key) !== undefined) caches.remove(name, key);
    } else {
      const known = MOVED[tag % Tag.removed];
      if (known === undefined) throw malformed('a moved record');
      const key = input.wholeText();
      const record = tag < Tag.removed ? known.shift(known.module.read(input), by) : null;
      recordsOf(state, known.module).put(key, record);
    }
    if (slicer.due()) yield;
  }
}

/** The entries keep their versions, and later writes get higher ones. */
function putEntries(store: Store, input: ByteReader, { firstMs }: Shift): void {
  store.version = Math.max(store.version, input.uint());
  // `get` must find every entry, and this store's time stands at 0.
  for (const { cache: name, key, value, endsAt, version } of readEntries(input))
    store.put(name, key, value, Math.max(endsAt + firstMs, 1), version);
}
