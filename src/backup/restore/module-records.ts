/**
 * Adjusts the records of counters, caches and topics for a restore into a running cluster: expiry
 * times and event positions.
 */

import { recordsIn } from '../../node/recovery/fast-forward.ts';
import { entriesOf } from '../../node/recovery/renew-numbers.ts';
import { cachesOf } from '../../state-machine/catalog/floors.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { type Arrival, arrival } from '../../state-machine/history/arrival.ts';
import {
  afterRenumbering,
  earlierIndexes,
  hasIdsOf,
  positionAt,
  UNMOVED,
  withLost,
} from '../../state-machine/history/numbering.ts';
import { cache } from '../../state-machine/modules/cache/state.ts';
import type { WrittenEntry } from '../../state-machine/modules/cache/store/frozen.ts';
import { changes } from '../../state-machine/modules/changes/state.ts';
import { counters } from '../../state-machine/modules/counters.ts';
import { isGroup, type TopicRecord } from '../../state-machine/modules/topics/records.ts';
import { renumbered } from '../../state-machine/modules/topics/renumber.ts';
import { topics } from '../../state-machine/modules/topics/state.ts';
import { QuorliteError } from '../../util/error.ts';
import type { ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { LAST_SERIES, SERIES_STEP } from '../../wire/modules/positions.ts';
import { stagedRecords } from './staged-bytes.ts';

/** The running cluster that receives the records. */
export interface Destination {
  /** How far its replicated clock is ahead of the backup's. */
  readonly shiftMs: number;
  /** The index at which its writes paused. */
  readonly index: LogIndex;
  readonly numbering: Arrival;
  /** For the backup of another cluster: the last log index of that cluster in the store. */
  readonly otherEnd: LogIndex | undefined;
  /** A fork gets only the counters. */
  readonly isFork: boolean;
}

type Expiring = { readonly endsAt: number };
type Pairs<V> = Iterable<readonly [key: string, record: V]>;

/** Encoding of a staged cache entry, which follows its key. */
const STAGED_ENTRY = {
  section: cache.section,
  write(out: ByteWriter, { cache: name, value, endsAt }: WrittenEntry): void {
    out.text(name);
    out.raw(value.bytes.subarray(value.start, value.end));
    out.f64(endsAt);
  },
};

/** Yields the module records to stage in a running cluster. */
export function* stagedModules(machine: StateMachine, to: Destination): Generator<Uint8Array> {
  yield* stagedRecords(counters, allShifted(recordsIn(machine, counters).all(), to));
  if (to.isFork) return;
  yield* stagedRecords(STAGED_ENTRY, allShifted(entriesOf(cachesOf(machine)), to));
  const backup = { index: machine.applied.index, numbering: machine.modules?.numbering ?? UNMOVED };
  const hasEvents = !recordsIn(machine, topics).isEmpty || !recordsIn(machine, changes).isEmpty;
  const renumbers = hasEvents && !hasIdsOf(to, backup);
  let { numbering } = to;
  // A new series makes the listeners fail whose ids have lost their meaning.
  if (renumbers) numbering = { ...numbering, ...afterRenumbering(to, backup) };
  if (numbering.start >= LAST_SERIES + SERIES_STEP) throw noIdsLeft();
  if (to.otherEnd !== undefined) {
    // Indexes up to the pause precede the restore in either log.
    const others = [[0, to.otherEnd] as const, ...earlierIndexes(backup.numbering)];
    numbering = withLost(
      numbering,
      ...others.map(([first, last]) => [Math.max(first, to.index + 1), last] as const),
    );
  }
  if (numbering !== to.numbering) yield* stagedRecords(arrival, [['', numbering]]);
  const position = renumbers ? positionAt({ ...to, numbering }) : null;
  yield* stagedRecords(topics, restoredTopics(machine, to, position));
}

function noIdsLeft(): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    "the backup's events leave no higher ids for new ones",
    {
      hint: 'restore it as a fork, or stop all nodes and restore into a data directory',
    },
  );
}

function* allShifted<T extends Expiring>(records: Pairs<T>, { shiftMs }: Destination): Pairs<T> {
  for (const [key, record] of records) yield [key, shifted(record, shiftMs)];
}

/** With a `position`, all events are renumbered to it. */
function* restoredTopics(
  machine: StateMachine,
  { shiftMs }: Destination,
  position: number | null,
): Pairs<TopicRecord> {
  const records = recordsIn(machine, topics);
  for (const [key, stored] of records.all()) {
    const record = position === null ? stored : renumbered(position, records, key, stored);
    if (typeof record === 'number') yield [key, record];
    else if (!isGroup(record)) yield [key, shifted(record, shiftMs)];
    else {
      // Invalidate receipts, so that in-flight events are delivered again.
      const claims = record.claims.map((claim) => ({ ...shifted(claim, shiftMs), takenAt: 0 }));
      yield [key, { ...record, claims }];
    }
  }
}

function shifted<T extends Expiring>(record: T, ms: number): T {
  return { ...record, endsAt: record.endsAt + ms };
}
