/** Moves all numbers of a state past those that its lost history may have issued (decision 0071). */
import { type Platform, randomId } from '../../platform/contract.ts';
import { isHidden } from '../../state-machine/catalog/availability.ts';
import {
  cachesOf,
  lastToken,
  raiseNumbers,
  unstaged,
  versionFloorAt,
} from '../../state-machine/catalog/floors.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { TableMarks } from '../../state-machine/database/table-marks.ts';
import { readEntries, type WrittenEntry } from '../../state-machine/modules/cache/store/frozen.ts';
import type { Store } from '../../state-machine/modules/cache/store/store.ts';
import { databases, NEWEST, withDeletedToken } from '../../state-machine/modules/databases.ts';
import { restartFeed, VERSIONS_PER_MS } from '../../state-machine/modules/fences.ts';
import { locks } from '../../state-machine/modules/locks.ts';
import { epochs, NO_EPOCH } from '../../state-machine/modules/volatile.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { RESERVED_VERSIONS } from '../../wire/modules/volatile.ts';
import { recordsIn } from './fast-forward.ts';

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;
/** More than a cluster appends per millisecond. */
const ENTRIES_PER_MS = 100;
/** Covers a clock that is slightly behind. */
const MARGIN_MS = 3_600_000;
const SKEW_MS = 60_000;
/** The dates that numbers may derive from. Drop-in drivers store an index in 48 bits, which suffice until 2059. */
const FIRST_DATE = 50 * YEAR_MS;
const LAST_DATE = 80 * YEAR_MS;
/** The time that is assumed to have passed if the clock cannot tell. Its random part separates two successors. */
const UNKNOWN_MS = { least: 30 * DAY_MS, spread: 90 * DAY_MS } as const;
/** Version reservations of volatile caches that the lost history may have made in quick succession. */
const LOST_RESERVATIONS = 16;

export interface Floors {
  /** The log index of the successor's first checkpoint. */
  readonly index: LogIndex;
  /** For fencing tokens and versions. */
  readonly version: number;
}

function isUsable(date: number): boolean {
  return date >= FIRST_DATE && date <= LAST_DATE;
}

/** Whether `now` can tell how much time has passed since the last entry of a state. */
export function trustsClock({ wall }: StateMachine, now: number): boolean {
  return isUsable(now) && now >= wall - SKEW_MS;
}

/**
 * Each floor is the highest known number plus all that a cluster can have issued since. It also grows with the date, so
 * that a successor exceeds earlier ones of which it knows nothing. `lastIndex` is the highest index known to have been used.
 */
export function floorsAfter(
  machine: StateMachine,
  lastIndex: LogIndex,
  { clock, entropy }: Platform,
): Floors {
  const { wall, applied } = machine;
  let date = Math.floor(clock.wallMs());
  // The data's own date may be decades behind. Unlike a limit, the remainder differs between two successors.
  let passedMs = (date - wall) % YEAR_MS;
  if (!trustsClock(machine, date)) {
    passedMs = UNKNOWN_MS.least + (randomId(entropy) % UNKNOWN_MS.spread);
    date = Math.max(FIRST_DATE, ...[wall, date].filter(isUsable)) + passedMs;
  }
  const above = (known: number, perMs: number): number =>
    Math.max(known + passedMs * perMs, date * perMs) + MARGIN_MS * perMs;
  const index = above(Math.max(lastIndex, applied.index), ENTRIES_PER_MS);
  const version = above(highestVersion(machine), VERSIONS_PER_MS);
  return { index, version: Math.max(version, versionFloorAt(index)) };
}

function highestVersion(machine: StateMachine): number {
  let highest = 0;
  for (const database of machine.databases.all()) {
    const [, , ceiling] = database.modules?.recordsIfAny(epochs)?.get('') ?? NO_EPOCH;
    highest = Math.max(
      highest,
      lastToken(database),
      cachesOf(database).version,
      ceiling + LOST_RESERVATIONS * RESERVED_VERSIONS,
      database.modules?.recordsIfAny(databases)?.get(NEWEST)?.deletedToken ?? 0,
    );
  }
  return highest;
}

export function renewNumbers(main: StateMachine, { index, version }: Floors): void {
  for (const database of main.databases.all()) {
    // A guard may rest on a read of lost rows.
    (database.section('tables') as TableMarks).schemaChanged(index);
    raiseNumbers(database, version);
    orphanLocks(database);
    renewVersions(cachesOf(database));
    // The positions of a hidden database end at its cutover, and continue in a new series.
    if (!isHidden(database.database)) restartFeed(unstaged(database), index);
  }
  recordsIn(main, epochs).put('', [0, 0, version]);
  const catalog = main.modules?.recordsIfAny(databases);
  const newest = catalog?.get(NEWEST);
  if (newest !== undefined) catalog!.put(NEWEST, withDeletedToken(newest, version, main.level));
}

function renewVersions(store: Store): void {
  for (const [key, entry] of entriesOf(store))
    store.put(entry.cache, key, entry.value, entry.endsAt);
}

/** In eviction order, without the reservations of `getOrSet`. */
export function* entriesOf(store: Store): Iterable<readonly [key: string, entry: WrittenEntry]> {
  const frozen = store.freeze();
  const out = new ByteWriter();
  for (const segment of frozen.segments.toSorted((a, b) => a.id - b.id)) {
    frozen.write(out, segment);
    for (const entry of readEntries(new ByteReader(out.take())))
      if (!entry.value.isReservation) yield [entry.key, entry];
  }
}

/**
 * Locks stay held until their leases expire, under fencing tokens that no client
 * has. The holder may still be working, or may have changed in the lost history.
 */
function orphanLocks(machine: StateMachine): void {
  const records = recordsIn(machine, locks);
  let token = records.get('') as number;
  for (const [key, requests] of [...records.all()]) {
    if (typeof requests === 'number') continue;
    records.put(
      key,
      requests.map((request) => ({ ...request, token: ++token })),
    );
  }
  records.put('', token);
}
