/**
 * When records of modules, such as counters and locks, expire, and how many go in one log entry. They are the
 * state of a module, by their keys. What an entry changes is staged until the whole entry has taken effect, as SQL's
 * changes are, so that readers see whole entries only, and a command that fails leaves nothing. Records may end at a
 * moment of replicated time, which is the same one on all replicas.
 */
import { VersionedMap } from '../storage/versioned-map.ts';
import { ByteReader, ByteWriter } from '../wire/bytes.ts';
import { crc32c } from '../wire/crc32c.ts';
import type { Steps } from '../wire/long-result.ts';
import { DueHeap, type Place } from './due-heap.ts';
import { firstKeys, type Page } from './first-keys.ts';
import { atOnce } from './pace.ts';
import type { ClusterSettings } from './settings.ts';
import { Staged } from './staged.ts';
import type { FrozenModule, ModuleMark, ModuleState, SectionPair } from './state-module.ts';

/** Most records that go because their time is over, and most that go for want of room, in one entry: the next ones go on. */
const MOST_GONE = 1000;

/** How the records of a module are kept. */
export interface RecordShape<V> {
  /** Name of the section in checkpoints, unique and stable. */
  readonly section: string;
  write(out: ByteWriter, value: V): void;
  /** The opposite of `write`. Throws `CORRUPT` for a version that it does not know. */
  read(input: ByteReader): V;
  /** When the record ends, replicated milliseconds; `Infinity` for never. */
  endsAt(value: V): number;
  /** What takes the place of a record that has ended by `now`; absent: nothing does. Lists give no `key`. */
  readonly successor?: ((value: V, now: number, key?: string) => V | undefined) | undefined;
  /** Of records that grow, and keep theirs up themselves; their order is told no bytes. Absent: that of what `write` writes. */
  readonly checksum?: ((value: V) => number) | undefined;
  /** What metrics say of so many records; absent: their number. */
  readonly stats?: ((records: number) => { readonly [name: string]: number }) | undefined;
  /** Made with the records of a module that bounds them. */
  readonly order?: (() => RecordOrder<V>) | undefined;
}

/** Which records go first when there are too many. It is told of those that entries have left, and decides alike on all replicas. */
export interface RecordOrder<V> {
  /** `bytes` is what the record takes in a checkpoint. */
  added(key: string, value: V, bytes: number): void;
  removed(key: string, value: V, bytes: number): void;
  /** Records of a checkpoint are added in ascending order of this. */
  rank(value: V): number;
  /** The next record that has to go; undefined when all may stay. */
  surplus(settings: ClusterSettings): string | undefined;
  /** It goes; what is returned takes its place, below a key of its own. */
  evicted(key: string): readonly [key: string, value: V] | undefined;
  /** What metrics say, by their names. */
  stats(): { readonly [name: string]: number };
}

/** A record as it is held. */
interface Held<V> {
  readonly value: V;
  readonly bytes: number;
  readonly checksum: number;
  /** Where it waits for its end; null when it has none. */
  readonly end: Place<string> | null;
}

/** See the file's comment. */
export class ModuleRecords<V> implements ModuleState {
  readonly section: string;
  /** Sum of the checksums of all records: equal on replicas whose records are. */
  digest = 0;
  readonly #shape: RecordShape<V>;
  #order: RecordOrder<V> | undefined;
  #map = new VersionedMap<string, Held<V>>();
  #ends = new DueHeap<string>();
  /** Records whose time was over when the entry began, with what takes their place; null: nothing. */
  readonly #over = new Map<string, V | null>();
  /** How many of them nothing takes the place of. */
  #gone = 0;
  #now = 0;
  readonly #staged = new Staged<V>();
  readonly #scratch = new ByteWriter();
  /** Nothing was ever here: no checkpoint needs to know of the module. */
  #isBare = true;
  /** Grows with every entry that changes records. */
  #changes = 0;

  constructor(shape: RecordShape<V>) {
    this.#shape = shape;
    this.section = shape.section;
    this.#order = shape.order?.();
  }

  // What commands see.

  /** Records, with what the commands before have done. */
  get size(): number {
    const growth = this.#staged.growth((key) => this.committed(key, this.#now) !== undefined);
    return this.#map.size - this.#gone + growth;
  }

  get(key: string): V | undefined {
    const changed = this.#staged.get(key);
    if (changed !== undefined) return changed ?? undefined;
    return this.committed(key, this.#now);
  }

  /** Sets a record, or deletes it: null. */
  set(key: string, value: V | null): void {
    this.#staged.set(key, value);
  }

  // What becomes of them.

  /** An entry begins at this moment of replicated time: what is over is gone for it. */
  begin(now: number): void {
    this.#now = now;
    while (this.#over.size < MOST_GONE) {
      const place = this.#ends.first;
      if (place === undefined || place.at > now) return;
      this.#ends.remove(place);
      const next = this.committed(place.key, now) ?? null;
      this.#over.set(place.key, next);
      if (next === null) this.#gone++;
    }
  }

  /** The commands of the entry run (again): none has done anything. */
  restart(): void {
    this.#staged.clear();
  }

  /** A command ended; what it did stays only if it succeeded. */
  settle(ok: boolean): void {
    this.#staged.settle(ok);
  }

  /** The entry has taken effect: readers see it from now on. */
  commit(settings: ClusterSettings): void {
    this.#staged.settle(false);
    const written = this.#staged.length;
    if (this.#over.size + written > 0) this.#putAll();
    this.#gone = 0;
    if (this.#order !== undefined) this.#makeRoom(this.#order, settings, written);
  }

  /** Sets a record for an entry that nothing can undo any more, just before `commit`. */
  put(key: string, value: V | null): void {
    this.#changes++;
    this.#over.delete(key);
    this.#put(key, value);
  }

  /** Takes the records of `other` in the place of all, just before `commit`. Marks of earlier cuts mean nothing afterwards. */
  takeOver(other: ModuleRecords<V>): void {
    this.#map = other.#map;
    this.#ends = other.#ends;
    this.#order = other.#order;
    this.digest = other.digest;
    this.#isBare = other.#isBare;
    this.#over.clear();
    this.#changes++;
  }

  #putAll(): void {
    this.#changes++;
    for (const [key, value] of this.#over) this.#put(key, value);
    if (this.#over.size > 0) this.#over.clear();
    this.#staged.tell((key, value) => this.#put(key, value));
    this.#staged.clear();
  }

  #makeRoom(order: RecordOrder<V>, settings: ClusterSettings, written: number): void {
    // As many more as were written, or large entries would bring more than may go.
    for (let count = 0; count < MOST_GONE + written; count++) {
      const key = order.surplus(settings);
      if (key === undefined) return;
      const left = order.evicted(key);
      this.#put(key, null);
      if (left !== undefined) this.#put(...left);
    }
  }

  #put(key: string, value: V | null): void {
    const old = this.#map.get(key);
    if (old !== undefined) {
      this.digest = (this.digest - old.checksum) >>> 0;
      if (old.end !== null) this.#ends.remove(old.end);
      this.#order?.removed(key, old.value, old.bytes);
    }
    if (value === null) this.#map.delete(key);
    else this.#insert(key, value);
  }

  #insert(key: string, value: V): void {
    this.#isBare = false;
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
    const end = endsAt === Infinity ? null : this.#ends.add(key, endsAt);
    this.#map.set(key, { value, bytes, checksum, end });
    this.digest = (this.digest + checksum) >>> 0;
    this.#order?.added(key, value, bytes);
  }

  /** When the next record ends; long ago when there are more than one entry could do away with. */
  nextExpiry(settings: ClusterSettings): number {
    if (this.#order?.surplus(settings) !== undefined) return 0;
    return this.#ends.first?.at ?? Infinity;
  }

  // What readers see.

  /** The record as entries have left it; when it has ended by `now`, what takes its place. */
  committed(key: string, now: number): V | undefined {
    const held = this.#map.get(key);
    return held && this.#valueAt(held.value, now, key);
  }

  #valueAt(value: V, now: number, key?: string): V | undefined {
    return this.#shape.endsAt(value) > now ? value : this.#shape.successor?.(value, now, key);
  }

  get isEmpty(): boolean {
    return this.#map.size === 0;
  }

  /** All that entries have left, ended or not, in no order. */
  *all(): Generator<[string, V]> {
    for (const [key, { value }] of this.#map.entries()) yield [key, value];
  }

  get committedSize(): number {
    return this.#map.size;
  }

  /** Up to `most` records that readers see, in the order of their keys: those that begin with `prefix` and stand behind `after`. */
  list(prefix: string, after: string, most: number, now: number): [string, V][] {
    return atOnce(this.scan([prefix, after, most], now));
  }

  /** The same in steps, between which entries may be applied. */
  scan(page: Page, now: number): Steps<[string, V][]> {
    return firstKeys(this.#map.entries(), page, ({ value }) => this.#valueAt(value, now));
  }

  /** Tells whether the record below `key`, or any where none is named, has changed since it was asked last. */
  watch(key: string | undefined): () => boolean {
    const look = (): unknown => (key === undefined ? this.#changes : this.#map.get(key));
    let changes = this.#changes;
    let seen = look();
    return () => {
      // Mostly nothing of the module has.
      if (this.#changes === changes) return false;
      changes = this.#changes;
      const before = seen;
      seen = look();
      return seen !== before;
    };
  }

  /** What metrics say, by their names. */
  stats(): { readonly [name: string]: number } {
    const { committedSize } = this;
    if (this.#order !== undefined) return this.#order.stats();
    return this.#shape.stats?.(committedSize) ?? { [this.section]: committedSize };
  }

  // Checkpoints.

  restore(pairs: Iterable<SectionPair>): void {
    this.#isBare = false;
    const order = this.#order;
    const records = Array.from(pairs, ([key, value]): [string, V] => [
      new ByteReader(key).wholeText(),
      this.#shape.read(new ByteReader(value)),
    ]);
    if (order !== undefined) records.sort(([, a], [, b]) => order.rank(a) - order.rank(b));
    for (const [key, value] of records) this.#insert(key, value);
  }

  freeze(): FrozenModule {
    const fork = this.#map.fork();
    const out = new ByteWriter();
    const encode = (
      key: string,
      held: Held<V> | undefined,
    ): readonly [Uint8Array, Uint8Array | null] => {
      out.text(key);
      const name = out.take();
      if (held === undefined) return [name, null];
      out.length = 0;
      this.#shape.write(out, held.value);
      return [name, out.take()];
    };
    return {
      mark: fork.mark,
      isBare: this.#isBare,
      *changes(since: ModuleMark | null) {
        if (since === null) for (const [key, held] of fork.entries()) yield encode(key, held);
        else for (const key of fork.dirtySince(since)) yield encode(key, fork.get(key));
      },
      release: () => fork.release(),
    };
  }

  dirtySince(mark: ModuleMark | null): number {
    return mark === null ? this.#map.size : this.#map.dirtyCount(mark);
  }

  forget(mark: ModuleMark): void {
    this.#map.forget(mark);
  }
}
