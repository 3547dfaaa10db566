/** What the records of counters, caches, topics and locks become when they are restored: their times, versions, tokens and positions. */
import { cache, type DurableCaches } from '../../modules/cache/state.ts';
import { readEntries, type WrittenEntry } from '../../modules/cache/store/frozen.ts';
import type { Store } from '../../modules/cache/store/store.ts';
import { counters } from '../../modules/counters/state.ts';
import { locks } from '../../modules/locks/state.ts';
import { topicOfGroup } from '../../modules/topics/groups.ts';
import { isGroup, numberOfEvent, type TopicRecord } from '../../modules/topics/order.ts';
import { firstBehind, positionIn } from '../../modules/topics/pages.ts';
import { topics } from '../../modules/topics/state.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { ModuleRecords } from '../../state-machine/module-records.ts';
import { must } from '../../wire/assert.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { recordsIn } from './present.ts';
import { stagedRecords } from './staged-bytes.ts';

/** The running cluster that takes the records. */
export interface Destination {
  /** By how much its replicated clock is ahead of the backup's, milliseconds. */
  readonly shiftMs: number;
  readonly index: LogIndex;
}

type Ending = { readonly endsAt: number };
type Pairs<V> = Iterable<readonly [key: string, record: V]>;

/** An entry of a cache as it is staged, behind its key. */
const STAGED_ENTRY = {
  section: cache.section,
  write(out: ByteWriter, { cache: name, value, endsAt }: WrittenEntry): void {
    out.text(name);
    out.raw(value.bytes.subarray(value.start, value.end));
    out.f64(endsAt);
  },
};

/** What is staged of modules for a running cluster. */
export function* stagedModules(machine: StateMachine, to: Destination): Generator<Uint8Array> {
  if (machine.level < 2) return;
  yield* stagedRecords(counters, allShifted(recordsIn(machine, counters).all(), to));
  yield* stagedRecords(STAGED_ENTRY, allShifted(entriesOf(cachesOf(machine)), to));
  yield* stagedRecords(topics, restoredTopics(machine, to));
}

function* allShifted<T extends Ending>(records: Pairs<T>, { shiftMs }: Destination): Pairs<T> {
  for (const [key, record] of records) yield [key, shifted(record, shiftMs)];
}

function cachesOf(machine: StateMachine): Store {
  return (must(machine.acting).section(cache.section) as DurableCaches).store;
}

/** In eviction order, without the reservations of `getOrSet`. */
function* entriesOf(store: Store): Pairs<WrittenEntry> {
  const frozen = store.freeze();
  const out = new ByteWriter();
  for (const segment of frozen.segments.toSorted((a, b) => a.id - b.id)) {
    frozen.write(out, segment);
    for (const entry of readEntries(new ByteReader(out.take())))
      if (!entry.value.isReservation) yield [entry.key, entry];
  }
}

/** For a new cluster: writes each entry of the caches anew, with a version above `floor`. */
export function renewVersions(machine: StateMachine, floor: number): void {
  const store = cachesOf(machine);
  store.version = Math.max(store.version, floor);
  for (const [key, entry] of entriesOf(store))
    store.put(entry.cache, key, entry.value, entry.endsAt);
}

function* restoredTopics(
  machine: StateMachine,
  { index, shiftMs }: Destination,
): Pairs<TopicRecord> {
  const records = recordsIn(machine, topics);
  const isAhead = machine.applied.index > index;
  for (const [key, kept] of records.all()) {
    const record = isAhead ? movedTo(index, records, key, kept) : kept;
    if (typeof record === 'number') yield [key, record];
    else if (!isGroup(record)) yield [key, shifted(record, shiftMs)];
    // Receipts are void: events that were under way are handed out again.
    else
      yield [
        key,
        {
          ...record,
          claims: record.claims.map((claim) => ({ ...shifted(claim, shiftMs), takenAt: 0 })),
        },
      ];
  }
}

/** Events of another cluster, whose log was longer than this one is, all come to stand in the entry `index`. */
function movedTo(
  index: LogIndex,
  records: ModuleRecords<TopicRecord>,
  key: string,
  record: TopicRecord,
): TopicRecord {
  if (typeof record === 'number') return key === '' ? 0 : record;
  if (isGroup(record)) {
    const had = firstBehind(records, topicOfGroup(key), positionIn(record.after)!) - 1;
    const claims = record.claims.map((claim) => ({ ...claim, index }));
    return { ...record, after: `${index}.${had}`, claims };
  }
  if ('last' in record) return { ...record, index, part: record.last };
  return { ...record, index, part: numberOfEvent(key), distance: 0 };
}

function shifted<T extends Ending>(record: T, ms: number): T {
  return { ...record, endsAt: record.endsAt + ms };
}

/**
 * In a new cluster locks stay taken until their leases end, under tokens that nobody has: a holder may still be at work, or have been
 * followed by another in the lost seconds.
 */
export function orphanLocks(machine: StateMachine): void {
  const records = recordsIn(machine, locks);
  let token = records.get('') as number;
  for (const [key, places] of [...records.all()]) {
    if (typeof places === 'number') continue;
    records.put(
      key,
      places.map((place) => ({ ...place, token: ++token })),
    );
  }
  records.put('', token);
}
