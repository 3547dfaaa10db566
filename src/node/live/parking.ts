/**
 * Parks live queries on the pages that they have read (decision 0076). With the same schema and the same pages, a
 * deterministic query returns the same rows. A parked query therefore ignores writes to its tables until a commit writes
 * one of its pages. Unparking is always safe: the marks of the query's tables decide again.
 */
import type { PageNumber } from '../../../wasm/page-store.ts';
import type { ReadableState } from '../../state-machine/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Rows } from '../../wire/live.ts';
import type { Query } from './dependencies.ts';
import { MAX_UNTRACED_RUNS } from './limits.ts';

/** What the simulator needs of a live query, to compare it with a rerun. */
export interface ParkedQuery {
  readonly query: Query;
  readonly versions: { readonly table: { readonly rows: Rows } };
  isCurrent(machine: ReadableState): boolean;
}

/** A database has an index only while it has parked queries, so that other databases' writes cost nothing. */
const indexes = new WeakMap<ReadableState, PageIndex>();

export function parkedQueries(machine: ReadableState): ParkedQuery[] {
  return Array.from(indexes.get(machine)?.all ?? [], ({ live }) => live);
}

interface Place {
  readonly index: PageIndex;
  readonly pages: readonly PageNumber[];
  readonly readAt: LogIndex;
  readonly onUnparked: () => void;
}

/** Whether one query is parked, and whether its next run should try to park it. */
export class Parking {
  readonly live: ParkedQuery;
  /** No entry up to this index has written a page of the last run. `Infinity` while the query is parked. */
  unchangedThrough: LogIndex = 0;
  #place: Place | null = null;
  /** Consecutive traced runs that have saved no rerun. */
  #uselessTraces = 0;
  /** Runs until the next traced one. */
  #untracedRuns = 0;

  constructor(live: ParkedQuery) {
    this.live = live;
  }

  get isParked(): boolean {
    return this.#place !== null;
  }

  /** Forgets the last run. Returns whether to trace the next one, which then starts with an empty cache. */
  beginRun(mayPark: boolean): boolean {
    this.unpark();
    this.unchangedThrough = 0;
    if (!mayPark) return false;
    if (this.#untracedRuns > 0) {
      this.#untracedRuns--;
      return false;
    }
    // It stays if the run takes too long, reads too many pages, or finds no memory for them.
    this.#untracedRuns = MAX_UNTRACED_RUNS;
    return true;
  }

  /** No commit may come between the read of `pages` and this call. */
  park(machine: ReadableState, pages: readonly PageNumber[], onUnparked: () => void): void {
    const index = indexes.get(machine) ?? new PageIndex(machine);
    index.add(this, pages);
    this.#place = { index, pages, readAt: machine.applied.index, onUnparked };
    this.unchangedThrough = Infinity;
    // Every write unparks a scan, so tracing backs off until `skipsWrite` shows a gain.
    const backoff = this.#uselessTraces < 2 ? 0 : 2 ** this.#uselessTraces;
    this.#untracedRuns = Math.min(backoff, MAX_UNTRACED_RUNS);
    this.#uselessTraces++;
  }

  /** Called after a write to one of the query's tables. Returns whether the query can ignore it. */
  skipsWrite(writtenAt: LogIndex): boolean {
    if (this.#place === null) return false;
    if (writtenAt > this.#place.readAt) {
      this.#uselessTraces = 0;
      this.#untracedRuns = 0;
    }
    return true;
  }

  unpark(): void {
    if (this.#place === null) return;
    const { index, pages, onUnparked } = this.#place;
    this.#place = null;
    // During a commit, this is still the entry before it.
    this.unchangedThrough = index.machine.applied.index;
    index.delete(this, pages);
    onUnparked();
  }
}

/** The parked queries of one database, by page. */
class PageIndex {
  readonly machine: ReadableState;
  readonly all = new Set<Parking>();
  /** Many leaves have one reader, for which a set would take several times the memory. */
  readonly #byPage = new Map<PageNumber, Parking | Set<Parking>>();
  readonly #unwatch: () => void;

  constructor(machine: ReadableState) {
    const { engineName } = machine;
    this.machine = machine;
    this.#unwatch = machine.onCommittedPages!((pages) => {
      // Another engine may compute other rows from the same pages.
      if (pages === null || machine.engineName !== engineName) unparkEach(this.all);
      else for (const page of pages) unparkEach(this.#byPage.get(page));
    });
    indexes.set(machine, this);
  }

  add(parking: Parking, pages: readonly PageNumber[]): void {
    this.all.add(parking);
    for (const page of pages) {
      const readers = this.#byPage.get(page);
      if (readers instanceof Set) readers.add(parking);
      else this.#byPage.set(page, readers ? new Set([readers, parking]) : parking);
    }
  }

  delete(parking: Parking, pages: readonly PageNumber[]): void {
    this.all.delete(parking);
    for (const page of pages) {
      const readers = this.#byPage.get(page);
      if (readers instanceof Set && readers.size > 1) readers.delete(parking);
      else this.#byPage.delete(page);
    }
    if (this.all.size > 0) return;
    this.#unwatch();
    indexes.delete(this.machine);
  }
}

function unparkEach(readers: Parking | Set<Parking> | undefined): void {
  if (readers instanceof Set) for (const parking of readers) parking.unpark();
  else readers?.unpark();
}
