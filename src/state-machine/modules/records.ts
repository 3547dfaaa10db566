/**
 * The record store of a module, such as counters or locks. An entry's changes are staged until the
 * whole entry commits, so readers see only whole entries and a failed command leaves nothing.
 * Records can expire at a replicated time, which is the same on all replicas.
 */
import { crc32c } from '../../util/crc32c.ts';
import { DueHeap, type Place } from '../../util/due-heap.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { MapSection, type ModuleState, type SectionPair } from '../state-module.ts';
import { runToCompletion } from '../time-slicing.ts';
import { firstKeys, type Page } from './key-paging.ts';
import { SortedKeys } from './sorted-keys.ts';

/**
 * Limit on expirations, and separately on evictions, in one entry. Later entries continue the work.
 */
const REMOVALS_PER_ENTRY = 1000;
/** Few enough that a step is short even if each record is a large event. */
const RESTORED_PER_STEP = 32;

/** The encoding, expiry and eviction of a module's records. */
export interface RecordShape<V> {
  /** Name of the section in checkpoints, unique and stable. */
  readonly section: string;
  write(out: ByteWriter, value: V): void;
  /** Throws `CORRUPT` for an unknown version. */
  read(input: ByteReader): V;
  /** Expiry in replicated milliseconds; `Infinity` for never. */
  endsAt(value: V): number;
  /** The record that replaces one that has expired by `now`, if any. Listings pass no `key`. */
  readonly successor?: ((value: V, now: number, key?: string) => V | undefined) | undefined;
  /**
   * For growing records that maintain their own checksum; their `order` gets a size of 0. Default:
   * the checksum of the encoding.
   */
  readonly checksum?: ((value: V) => number) | undefined;
  /** The part of a module's limit that a record uses. Default: 0. */
  readonly weight?: ((value: V) => number) | undefined;
  /** Metrics for this many records. Default: their count. */
  readonly stats?: ((records: number) => { readonly [name: string]: number }) | undefined;
  /** Whether `list` uses an index instead of a scan. That makes adding and removing a record slower. */
  readonly isIndexed?: boolean | undefined;
  /** Creates the eviction order, for a module that limits its records. */
  readonly order?: (() => RecordOrder<V>) | undefined;
}

/**
 * An eviction order. It is notified of committed changes, and must decide identically on all
 * replicas.
 */
export interface RecordOrder<V> {
  /** `bytes` is the record's size in a checkpoint. */
  added(key: string, value: V, bytes: number): void;
  removed(key: string, value: V, bytes: number): void;
  /** Records of a checkpoint are added in ascending order of this. */
  rank(value: V): number;
  /** The next record to evict; undefined while the limits are met. */
  nextEviction(settings: ClusterSettings): string | undefined;
  /** Called on eviction. May return a replacement record with its own key. */
  evicted(key: string): readonly [key: string, value: V] | undefined;
  stats(): { readonly [name: string]: number };
}

interface StoredRecord<V> {
  readonly value: V;
  readonly bytes: number;
  readonly checksum: number;
  /** Its handle in the expiry heap; null if it never expires. */
  readonly end: Place<string> | null;
}

export class ModuleRecords<V> extends MapSection<string, StoredRecord<V>> implements ModuleState {
  readonly section: string;
  /** Sum of the checksums of all records, for comparing replicas. */
  digest = 0;
  readonly #shape: RecordShape<V>;
  #order: RecordOrder<V> | undefined;
  /** Built by the first listing. */
  #index: SortedKeys | undefined;
  #expiries = new DueHeap<string>();
  /** Records that had expired when the entry began, each with its successor or null. */
  readonly #expired = new Map<string, V | null>();
  /** Number of those without a successor. */
  #expiredCount = 0;
  #now = 0;
  /** Of the committed records. */
  #weight = 0;
  readonly #staged = new Staged<V>();
  readonly #scratch = new ByteWriter();
  protected override isOmitted = true;
  /** Incremented by every entry that changes records. */
  #changes = 0;

  constructor(shape: RecordShape<V>) {
    super();
    this.#shape = shape;
    this.section = shape.section;
    this.#order = shape.order?.();
  }

  // The view of commands.

  /** Includes the changes of earlier commands in this entry. */
  get size(): number {
    const growth = this.#staged.growth((key) => this.committed(key, this.#now) !== undefined);
    return this.map.size - this.#expiredCount + growth;
  }

  /** The sum of all weights, with the changes of this entry. An expired record counts until an entry has removed it. */
  get weight(): number {
    return this.#weight + this.#staged.weight;
  }

  get(key: string): V | undefined {
    const changed = this.#staged.get(key);
    if (changed !== undefined) return changed ?? undefined;
    return this.committed(key, this.#now);
  }

  /** Null deletes the record. */
  set(key: string, value: V | null): void {
    const { weight } = this.#shape;
    this.#staged.set(key, value, weight ? this.#addedWeight(weight, key, value) : 0);
  }

  #addedWeight(weight: (value: V) => number, key: string, value: V | null): number {
    const staged = this.#staged.get(key);
    const old = staged === undefined ? this.map.get(key)?.value : staged;
    return (value === null ? 0 : weight(value)) - (old == null ? 0 : weight(old));
  }

  /** The records that this entry has set so far. */
  staged(): [key: string, value: V | null][] {
    const changes: [string, V | null][] = [];
    this.#staged.visit((key, value) => changes.push([key, value]));
    return changes;
  }

  // The lifecycle of an entry.

  /** Begins an entry at replicated time `now`. It does not see expired records. */
  begin(now: number): void {
    this.#now = now;
    while (this.#expired.size < REMOVALS_PER_ENTRY) {
      const place = this.#expiries.first;
      if (place === undefined || place.at > now) return;
      this.#expiries.remove(place);
      const next = this.committed(place.key, now) ?? null;
      this.#expired.set(place.key, next);
      if (next === null) this.#expiredCount++;
    }
  }

  /** Discards the staged changes before the entry's commands run or rerun. */
  restart(): void {
    this.#staged.clear();
  }

  /** Ends a command. Its changes stay only if it succeeded. */
  settle(ok: boolean): void {
    this.#staged.settle(ok);
  }

  /** Makes the entry's changes visible to readers. */
  commit(settings: ClusterSettings): void {
    this.#staged.settle(false);
    const written = this.#staged.length;
    if (this.#expired.size + written > 0) this.#putAll();
    this.#expiredCount = 0;
    if (this.#order !== undefined) this.#evict(this.#order, settings, written);
  }

  /**
   * Sets a record without staging. Call it just before `commit`, when the entry can no longer be
   * undone.
   */
  put(key: string, value: V | null): void {
    this.#changes++;
    this.#expired.delete(key);
    this.#put(key, value);
  }

  /**
   * Replaces all records with those of `other`, just before `commit`. Invalidates the marks of
   * earlier cuts.
   */
  takeOver(other: ModuleRecords<V>): void {
    this.map = other.map;
    this.#index = other.#index;
    this.#expiries = other.#expiries;
    this.#order = other.#order;
    this.digest = other.digest;
    this.#weight = other.#weight;
    this.isOmitted = other.isOmitted;
    this.#expired.clear();
    this.#changes++;
  }

  #putAll(): void {
    this.#changes++;
    for (const [key, value] of this.#expired) this.#put(key, value);
    if (this.#expired.size > 0) this.#expired.clear();
    this.#staged.visit((key, value) => this.#put(key, value));
    this.#staged.clear();
  }

  #evict(order: RecordOrder<V>, settings: ClusterSettings, written: number): void {
    // The limit grows with the writes, or large entries would add records faster than they are
    // evicted.
    for (let count = 0; count < REMOVALS_PER_ENTRY + written; count++) {
      const key = order.nextEviction(settings);
      if (key === undefined) return;
      const left = order.evicted(key);
      this.#put(key, null);
      if (left !== undefined) this.#put(...left);
    }
  }

  #put(key: string, value: V | null): void {
    const old = this.map.get(key);
    if (old !== undefined) {
      this.digest = (this.digest - old.checksum) >>> 0;
      this.#weight -= this.#shape.weight?.(old.value) ?? 0;
      if (old.end !== null) this.#expiries.remove(old.end);
      this.#order?.removed(key, old.value, old.bytes);
    }
    if (value === null) {
      this.map.delete(key);
      this.#index?.delete(key);
    } else this.#insert(key, value);
  }

  #insert(key: string, value: V): void {
    this.isOmitted = false;
    const out = this.#scratch;
    out.length = 0;
    let checksum = this.#shape.checksum?.(value);
    if (checksum === undefined) {
      out.text(key);
      this.#shape.write(out, value);
      checksum = crc32c(out.bytes, 0, out.length);
    }
    const bytes = out.length;
    const endsAt = this.#shape.endsAt(value);
    const end = endsAt === Infinity ? null : this.#expiries.add(key, endsAt);
    this.map.set(key, { value, bytes, checksum, end });
    this.#index?.add(key);
    this.digest = (this.digest + checksum) >>> 0;
    this.#weight += this.#shape.weight?.(value) ?? 0;
    this.#order?.added(key, value, bytes);
  }

  /** The time of the next expiry, or 0 while evictions are outstanding. */
  nextExpiry(settings: ClusterSettings): number {
    if (this.#order?.nextEviction(settings) !== undefined) return 0;
    return this.#expiries.first?.at ?? Infinity;
  }

  // The view of readers.

  /** The committed record, or its successor if it has expired by `now`. */
  committed(key: string, now: number): V | undefined {
    const held = this.map.get(key);
    return held && this.#valueAt(held.value, now, key);
  }

  #valueAt(value: V, now: number, key?: string): V | undefined {
    return this.#shape.endsAt(value) > now ? value : this.#shape.successor?.(value, now, key);
  }

  get order(): RecordOrder<V> | undefined {
    return this.#order;
  }

  get isEmpty(): boolean {
    return this.map.size === 0;
  }

  /** All committed records, including expired ones, in no particular order. */
  *all(): Generator<[string, V]> {
    for (const [key, { value }] of this.map.entries()) yield [key, value];
  }

  /** The records of `all` as they are now, in O(1). The caller releases them. */
  snapshot(): { entries(): Iterable<[string, V]>; release(): void } {
    const fork = this.map.fork();
    return {
      *entries() {
        for (const [key, { value }] of fork.entries()) yield [key, value];
      },
      release: fork.release,
    };
  }

  get committedSize(): number {
    return this.map.size;
  }

  /**
   * Up to `most` visible records in key order, whose keys begin with `prefix` and sort after
   * `after`.
   */
  list(prefix: string, after: string, most: number, now: number): [string, V][] {
    if (!this.#shape.isIndexed) return runToCompletion(this.scan([prefix, after, most], now));
    const found: [string, V][] = [];
    for (const pair of this.inOrder(prefix, after, now)) {
      found.push(pair);
      if (found.length === most) break;
    }
    return found;
  }

  /** Like `list` without a limit, from the index. No entry may be applied while it is iterated. */
  *inOrder(prefix: string, after: string, now: number): Iterable<[string, V]> {
    this.#index ??= new SortedKeys(Array.from(this.map.entries(), ([key]) => key));
    for (const key of this.#index.range(prefix, after)) {
      const value = this.#valueAt(this.map.get(key)!.value, now);
      if (value !== undefined) yield [key, value];
    }
  }

  /** Like `list`, in slices between which entries may be applied. */
  scan(page: Page, now: number): Steps<[string, V][]> {
    return firstKeys(this.map.entries(), page, ({ value }) => this.#valueAt(value, now));
  }

  /**
   * Returns a function that reports whether the record at `key`, or any record without one, has
   * changed since its last call.
   */
  watch(key: string | undefined): () => boolean {
    const current = (): unknown => (key === undefined ? this.#changes : this.map.get(key));
    let changes = this.#changes;
    let seen = current();
    return () => {
      // Usually nothing in the module has changed.
      if (this.#changes === changes) return false;
      changes = this.#changes;
      const before = seen;
      seen = current();
      return seen !== before;
    };
  }

  stats(): { readonly [name: string]: number } {
    const { committedSize } = this;
    if (this.#order !== undefined) return this.#order.stats();
    return this.#shape.stats?.(committedSize) ?? { [this.section]: committedSize };
  }

  // Checkpoints.

  *restore(pairs: Iterable<SectionPair>): Steps<void> {
    this.isOmitted = false;
    const order = this.#order;
    const records: [string, V][] = [];
    for (const [key, value] of pairs) {
      records.push([new ByteReader(key).wholeText(), this.#shape.read(new ByteReader(value))]);
      if (records.length % RESTORED_PER_STEP === 0) yield;
    }
    if (order !== undefined) records.sort(([, a], [, b]) => order.rank(a) - order.rank(b));
    let inserted = 0;
    for (const [key, value] of records) {
      this.#insert(key, value);
      if (++inserted % RESTORED_PER_STEP === 0) yield;
    }
  }

  protected write(out: ByteWriter, { value }: StoredRecord<V>): void {
    this.#shape.write(out, value);
  }
}

interface Change<V> {
  readonly key: string;
  /** Null deletes. */
  readonly value: V | null;
  /** The previous change to the same key. */
  readonly before: Change<V> | undefined;
  isLast: boolean;
  /** Net number of records added by the entry up to this change. Computed on demand. */
  growth: number;
  /** Net weight added by the entry up to this change. */
  readonly weight: number;
}

/**
 * The uncommitted changes of one entry to a module's records, in order. Those of the current
 * command can be undone.
 */
class Staged<V> {
  #changes: Change<V>[] = [];
  readonly #last = new Map<string, Change<V>>();
  /** Number of changes by commands that succeeded. */
  #settled = 0;
  /** Number of changes whose `growth` is computed. */
  #counted = 0;

  get length(): number {
    return this.#changes.length;
  }

  get weight(): number {
    return this.#changes.at(-1)?.weight ?? 0;
  }

  /** Undefined if the entry has not changed the key. */
  get(key: string): V | null | undefined {
    return this.#last.get(key)?.value;
  }

  set(key: string, value: V | null, addedWeight: number): void {
    const before = this.#last.get(key);
    const change = {
      key,
      value,
      before,
      isLast: true,
      growth: 0,
      weight: this.weight + addedWeight,
    };
    if (before !== undefined) before.isLast = false;
    this.#changes.push(change);
    this.#last.set(key, change);
  }

  /** Net number of records added. `was` reports whether a key existed before the entry. */
  growth(was: (key: string) => boolean): number {
    let growth = this.#changes[this.#counted - 1]?.growth ?? 0;
    while (this.#counted < this.length) {
      const change = this.#changes[this.#counted++]!;
      const had = change.before === undefined ? was(change.key) : change.before.value !== null;
      growth += Number(change.value !== null) - Number(had);
      change.growth = growth;
    }
    return growth;
  }

  /** Ends a command. Its changes stay only if it succeeded. */
  settle(ok: boolean): void {
    if (ok) this.#settled = this.length;
    while (this.length > this.#settled) {
      const { key, before } = this.#changes.pop()!;
      if (before === undefined) this.#last.delete(key);
      else {
        before.isLast = true;
        this.#last.set(key, before);
      }
    }
    this.#counted = Math.min(this.#counted, this.#settled);
  }

  /** Visits the final value of each key, in the order of the last changes. */
  visit(put: (key: string, value: V | null) => void): void {
    for (const { key, value, isLast } of this.#changes) if (isLast) put(key, value);
  }

  clear(): void {
    if (this.length === 0) return;
    this.#changes = [];
    this.#last.clear();
    this.#settled = 0;
    this.#counted = 0;
  }
}
