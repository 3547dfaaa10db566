/**
 * Replaces the data of a running cluster in one log entry. The new data is first staged in the page
 * store past the end of the database, which SQLite ignores. Checkpoints, snapshots and observers
 * therefore carry it like any other page (decision 0033).
 *
 * Pages by which the database grows are staged in their final positions. Frames follow, each
 * starting on a page boundary: a u32 length, a section name, and pairs of key and record. The
 * section '' lists page numbers instead, and those pages follow its frame.
 */
import type { Engine } from '../../../../wasm/engine.ts';
import { HashSum } from '../../../../wasm/page-store/hash-sum.ts';
import type { Volume } from '../../../../wasm/page-store/volumes/volume.ts';
import { type HashHalves, PAGE_SIZE, type Pin } from '../../../../wasm/page-store.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ByteReader, malformed } from '../../../wire/bytes.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { STAGE, SWITCH } from '../../../wire/modules/restore.ts';
import { readParams } from '../../../wire/value.ts';
import { type Arrival, arrival } from '../../history/arrival.ts';
import { EncodedContent } from '../../modules/cache/encoded.ts';
import { cache, type DurableCaches } from '../../modules/cache/state.ts';
import type { RecordModule } from '../../modules/contract.ts';
import { counters } from '../../modules/counters.ts';
import { raiseFencingTokens, raiseVolatileVersions, restartFeed } from '../../modules/fences.ts';
import { ModuleRecords } from '../../modules/records.ts';
import { topics } from '../../modules/topics/state.ts';
import { type AdmittedEntry, Verdict } from '../../sessions/admission.ts';
import type { Sliced, TimeSlicer } from '../../time-slicing.ts';
import { OVER, type Pause, restore } from './state.ts';

/**
 * Whether a restore replaces a module's records. The running cluster keeps its locks, webhooks and
 * settings.
 */
export function isRestored(section: string | undefined): boolean {
  return [counters, cache, topics].some((module) => module.section === section);
}

/** Pages hashed or truncated between clock checks. */
const STEP_PAGES = 4096;
/** Counters that a switch may delete and insert without yielding. */
const COUNTERS_IN_PLACE = 10_000;

export interface StagingDeps {
  readonly store: Volume;
  readonly slicer: TimeSlicer;
  readonly engine: Engine;
  readonly database: { readonly tables: { schemaChanged(index: LogIndex): void }; reopen(): void };
  readonly reads: { readonly pool: { retire(): void } };
  readonly checkpoints: { forgetCuts(): void };
}

/** Applies one entry's restore operations to the page store, after its commands have run. */
export class Staging {
  readonly #deps: StagingDeps;
  readonly #recordsOf: <V>(module: RecordModule<V>) => ModuleRecords<V>;
  readonly #caches: DurableCaches;
  readonly #pause: Pause;
  readonly #index: LogIndex;
  #isSwitched = false;

  constructor(
    deps: StagingDeps,
    recordsOf: <V>(module: RecordModule<V>) => ModuleRecords<V>,
    caches: DurableCaches,
    index: LogIndex,
  ) {
    this.#deps = deps;
    this.#recordsOf = recordsOf;
    this.#pause = recordsOf(restore).get('')!;
    this.#caches = caches;
    this.#index = index;
  }

  *apply(entry: AdmittedEntry | null): Sliced<void> {
    const { store } = this.#deps;
    const pause = this.#pause;
    if (pause.since === this.#index) {
      this.#recordsOf(restore).set('', { ...pause, pages: store.pageCount });
      return;
    }
    for (let ordinal = 0; entry && ordinal < entry.count; ordinal++)
      yield* this.#perform(entry, ordinal);
    if (pause.endsAt !== OVER) return;
    if (!this.#isSwitched) yield* this.#truncate(pause.pages);
    this.#recordsOf(restore).set('', null);
    this.#invalidateCaches();
  }

  #invalidateCaches(): void {
    const { database, reads } = this.#deps;
    database.reopen();
    reads.pool.retire();
    if (this.#isSwitched) database.tables.schemaChanged(this.#index);
  }

  *#perform({ verdicts, outcomes, starts, input }: AdmittedEntry, ordinal: number): Sliced<void> {
    if (verdicts[ordinal] !== Verdict.run || !outcomes[ordinal]!.ok) return;
    const body = new ByteReader(input.bytes, starts[ordinal]);
    const code = body.u8();
    if (code !== STAGE.code && code !== SWITCH.code) return;
    const [, ...args] = readParams(body) as unknown[];
    const { store } = this.#deps;
    try {
      if (code === STAGE.code) this.#stage(...(args as [number, Uint8Array]));
      else yield* this.#switch(...(args as [number, string, number]));
    } catch (error) {
      // A local failure must not become a replicated result.
      if (!(error instanceof QuorliteError) || store.failure) throw error;
      store.abort();
      outcomes[ordinal] = { ok: false, index: this.#index, error };
    }
  }

  #stage(first: number, bytes: Uint8Array): void {
    const { store } = this.#deps;
    if (bytes.length === 0) return;
    // An empty database has no header that marks its end.
    if (first !== store.pageCount + 1 || first === 1) throw malformed(`staged page ${first}`);
    for (let at = 0; at < bytes.length; at += PAGE_SIZE) {
      this.#write(first + at / PAGE_SIZE, bytes.subarray(at, at + PAGE_SIZE));
    }
    store.commit();
  }

  #write(page: number, bytes: Uint8Array): HashHalves {
    const hash = this.#deps.engine.pageHash!(page, bytes);
    this.#deps.store.write(page, bytes, hash.lo, hash.hi);
    return hash;
  }

  *#switch(pages: number, hash: string, floor: number): Sliced<void> {
    const { store, slicer } = this.#deps;
    if (pages > store.pageCount) throw malformed('a restore that lacks pages');
    const restored = new RestoredModules(this.#caches, floor);
    const pin = store.pin();
    try {
      const staged = new StagedPages(pin, Math.max(pages, this.#pause.pages));
      const sum = yield* sumOfPages(pin, pages, slicer);
      for (let frame = staged.frame(); frame !== null; frame = staged.frame()) {
        const section = frame.text();
        if (section === '') this.#move(frame, staged, sum);
        else restored.fill(section, frame);
        if (slicer.due()) yield;
      }
      if (sum.text !== hash) {
        throw new QuorliteError('CORRUPT', `the staged pages hash to ${sum.text}, not to ${hash}`);
      }
    } finally {
      pin.release();
    }
    yield* this.#truncate(pages);
    // Do not yield after the commit, so that readers see all of the restore or none of it.
    this.#isSwitched = true;
    this.#adopt(restored);
    if (restored.arrival) this.#recordsOf(arrival).put('', restored.arrival);
    if (floor > 0) {
      raiseFencingTokens(this.#recordsOf, floor);
      raiseVolatileVersions(this.#recordsOf, floor);
    }
    restartFeed(this.#recordsOf, this.#index);
  }

  /**
   * Replacing a module's store makes the next checkpoint a full one, of all databases. A database that has only a few
   * counters avoids that by changing them in place, which gives the same state.
   */
  #adopt(restored: RestoredModules): void {
    const { store, checkpoints } = this.#deps;
    const own = this.#recordsOf(counters);
    const others = [this.#recordsOf(topics), restored.topics, this.#caches, restored.caches];
    const isSmall = own.committedSize + restored.counters.committedSize <= COUNTERS_IN_PLACE;
    if (store.hasTable && isSmall && others.every(({ isEmpty }) => isEmpty)) {
      for (const [name] of [...own.all()]) own.put(name, null);
      for (const [name, counter] of restored.counters.all()) own.put(name, counter);
      return;
    }
    own.takeOver(restored.counters);
    this.#recordsOf(topics).takeOver(restored.topics);
    this.#caches.takeOver(restored.caches);
    checkpoints.forgetCuts();
  }

  /** Copies the pages after a frame to the page numbers that it lists. */
  #move(frame: ByteReader, staged: StagedPages, sum: HashSum): void {
    const bytes = new Uint8Array(PAGE_SIZE);
    while (frame.remaining > 0) {
      const page = frame.uint();
      if (page < 1 || page > this.#pause.pages) throw malformed(`restored page ${page}`);
      bytes.set(staged.next());
      sum.toggle(staged.pin.pageHash(page));
      sum.toggle(this.#write(page, bytes));
    }
  }

  /** Truncates the store to `pages`, and commits. */
  *#truncate(pages: number): Sliced<void> {
    const { store, slicer } = this.#deps;
    while (store.pendingPageCount > pages) {
      if (slicer.due()) yield;
      store.truncate(Math.max(pages, store.pendingPageCount - STEP_PAGES));
    }
    store.commit();
  }
}

function* sumOfPages(pin: Pin, pages: number, slicer: TimeSlicer): Sliced<HashSum> {
  const sum = new HashSum();
  for (let page = 1; page <= pages; page++) {
    sum.toggle(pin.pageHash(page));
    if (page % STEP_PAGES === 0 && slicer.due()) yield;
  }
  return sum;
}

class StagedPages {
  readonly pin: Pin;
  #page: number;

  constructor(pin: Pin, after: number) {
    this.pin = pin;
    this.#page = after;
  }

  /** Returns a view, not a copy. */
  next(): Uint8Array {
    if (this.#page >= this.pin.pageCount) throw malformed('a restore that is cut off');
    return this.pin.page(++this.#page) ?? new Uint8Array(PAGE_SIZE);
  }

  /** Null at the end. */
  frame(): ByteReader | null {
    const left = (this.pin.pageCount - this.#page) * PAGE_SIZE;
    if (left === 0) return null;
    const first = this.next();
    const length = new ByteReader(first).u32();
    if (length > left) throw malformed('a restore that is cut off');
    const bytes = new Uint8Array(length + PAGE_SIZE);
    bytes.set(first);
    for (let at = PAGE_SIZE; at < length; at += PAGE_SIZE) bytes.set(this.next(), at);
    return new ByteReader(bytes.subarray(0, length), 4);
  }
}

/** The restored module records, before they replace the current ones. */
class RestoredModules {
  readonly counters = new ModuleRecords(counters);
  readonly topics = new ModuleRecords(topics);
  readonly caches = cache.open();
  /** Present if the events were renumbered, or another log has higher indexes. From feature level 5. */
  arrival: Arrival | undefined;

  /** Restored cache entries get new versions, so that versions never decrease. */
  constructor({ store: { seed, version } }: DurableCaches, floor: number) {
    Object.assign(this.caches.store, { seed, version: Math.max(version, floor) });
  }

  fill(section: string, frame: ByteReader): void {
    if (!isRestored(section) && section !== arrival.section)
      throw malformed(`restored section ${section}`);
    while (frame.remaining > 0) {
      const key = frame.wholeText();
      if (section === counters.section) this.counters.put(key, counters.read(frame));
      else if (section === topics.section) this.topics.put(key, topics.read(frame));
      else if (section === arrival.section) this.arrival = arrival.read(frame);
      else this.caches.store.put(frame.wholeText(), key, new EncodedContent(frame), frame.f64());
    }
  }
}
