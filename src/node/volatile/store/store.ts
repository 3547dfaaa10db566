/**
 * Which entries of volatile caches go when their time is over or there is no room, and how many in one log entry. All stand in one
 * list as they were written, so the least recently written one is its head.
 */
import type { CacheStore, Stored } from '../../../modules/cache/rules.ts';
import { firstKeys, KEYS_PER_STEP, type Page } from '../../../state-machine/first-keys.ts';
import type { Steps } from '../../../wire/long-result.ts';
import { Ends } from './ends.ts';
import { hashOf, KeyIndex } from './key-index.ts';
import { Field, type Item, type Shelf, type Slot, Slots } from './slots.ts';
import { Walk } from './walk.ts';

/** Most entries that go in one step for each reason, beyond one for each write: the next steps go on. */
const MOST_GONE = 4000;

/** The entries of one moment, oldest first. */
export interface FrozenItems {
  /** Null for one that does not count; undefined at the end. */
  next(): Item | null | undefined;
  release(): void;
}

/** See the file's comment. */
export class VolatileStore implements CacheStore {
  /** Replicated milliseconds. */
  now = 0;
  /** The version that was given last. */
  version = 0;
  /** What the entry that is put next counts for. */
  nextBytes = 0;
  entries = 0;
  bytes = 0;
  readonly #slots = new Slots();
  readonly #index = new KeyIndex(this.#slots);
  readonly #ends = new Ends(this.#slots);
  readonly #shelves = new Map<string, Shelf>();
  readonly #walks = new Set<Walk>();
  /** Entries of cleared caches count for nothing at once, and leave their slots bit by bit. */
  readonly #cleared: Shelf[] = [];
  #clears = 0;
  #seed: number;

  /** `seed` is any number that clients cannot guess. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  /** The list is a ring through slot 0. */
  get #oldest(): Slot {
    return this.#slots.get(0, Field.newer);
  }

  #find(cache: string, key: string): Slot {
    const shelf = this.#shelves.get(cache);
    return shelf === undefined ? 0 : this.#index.find(shelf, key, hashOf(shelf.seed, key));
  }

  get(cache: string, key: string): Stored | undefined {
    const slot = this.#find(cache, key);
    return slot !== 0 && this.#slots.endsAt(slot) > this.now ? this.#slots.stored(slot) : undefined;
  }

  put(cache: string, key: string, value: Stored['value'], endsAt: number): number {
    const slots = this.#slots;
    const shelf = this.#shelves.get(cache) ?? this.#open(cache);
    const hash = hashOf(shelf.seed, key);
    let slot = this.#index.find(shelf, key, hash);
    if (slot === 0) slot = this.#add(shelf, key, hash);
    else this.#takeOut(slot, shelf);
    slots.fill(slot, value, ++this.version, endsAt);
    slots.set(slot, Field.bytes, this.nextBytes);
    this.#linkByAge(slots.get(0, Field.older), slot);
    this.#linkByAge(slot, 0);
    if (endsAt !== Infinity) this.#ends.add(slot);
    this.#count(shelf, 1, this.nextBytes);
    return this.version;
  }

  #open(name: string): Shelf {
    const seed = (this.#seed = hashOf(this.#seed, name));
    const shelf: Shelf = { name, seed, first: 0, entries: 0, bytes: 0, clearedAs: Infinity };
    this.#shelves.set(name, shelf);
    return shelf;
  }

  #add(shelf: Shelf, key: string, hash: number): Slot {
    const slot = this.#slots.take(shelf, key);
    this.#index.add(slot, hash);
    this.#linkOn(shelf, slot, shelf.first);
    this.#linkOn(shelf, 0, slot);
    return slot;
  }

  remove(cache: string, key: string): void {
    this.#drop(this.#find(cache, key));
  }

  clear(cache: string): boolean {
    const shelf = this.#shelves.get(cache);
    if (shelf === undefined) return false;
    this.#shelves.delete(cache);
    this.#count(shelf, -shelf.entries, -shelf.bytes);
    shelf.clearedAs = this.#clears++;
    this.#cleared.push(shelf);
    return true;
  }

  /** Keys with their versions; without a cache, names of caches. */
  scan(cache: string | null, page: Page): Steps<[string, number][]> {
    if (cache === null) return firstKeys(this.#shelves, page, () => 0);
    const slots = this.#slots;
    return firstKeys(this.#keysOf(cache), page, (slot) =>
      slots.endsAt(slot) > this.now ? slots.version(slot) : undefined,
    );
  }

  *#keysOf(cache: string): Iterable<[string, Slot]> {
    const slots = this.#slots;
    const shelf = this.#shelves.get(cache);
    if (shelf === undefined) return;
    if (shelf.entries < KEYS_PER_STEP) {
      for (let slot = shelf.first; slot !== 0; slot = slots.get(slot, Field.next))
        yield [slots.key(slot), slot];
      return;
    }
    // Between two steps a list may change, but a key keeps its slot. No page has the empty key.
    for (let slot = 1; slot <= slots.last; slot++)
      yield [slots.shelf(slot) === shelf ? slots.key(slot) : '', slot];
  }

  /** When the next entry ends; `Infinity` when none does. */
  get nextEnd(): number {
    const { first } = this.#ends;
    return first === 0 ? Infinity : this.#slots.endsAt(first);
  }

  /** Removes what has ended by now, after so many writes. */
  expire(writes: number): void {
    for (let left = MOST_GONE + writes; left > 0 && this.nextEnd <= this.now; ) {
      if (this.#drop(this.#ends.first)) left--;
    }
  }

  /** Removes the oldest entries beyond the limits, after so many writes; returns how many. */
  evict(writes: number, entries: number, bytes: number): number {
    let gone = 0;
    while (gone < MOST_GONE + writes && (this.entries > entries || this.bytes > bytes)) {
      if (this.#drop(this.#oldest)) gone++;
    }
    return gone;
  }

  /** Frees some of what cleared caches held, which no result depends on; false when nothing is left. */
  sweep(): boolean {
    const cleared = this.#cleared;
    for (let left = 2 * MOST_GONE; left > 0 && cleared.length > 0; left--) {
      const { first } = cleared.at(-1)!;
      if (first === 0) cleared.pop();
      else this.#drop(first);
    }
    return cleared.length > 0;
  }

  /** The entries as they are now, whatever is written while they are read. */
  freeze(): FrozenItems {
    const walk = new Walk(this.#slots, this.#oldest, this.version);
    const clears = this.#clears;
    this.#walks.add(walk);
    return {
      next() {
        const item = walk.next();
        return item && (item.shelf.clearedAs >= clears ? item : null);
      },
      release: () => void this.#walks.delete(walk),
    };
  }

  /** False when its cache was cleared before. */
  #drop(slot: Slot): boolean {
    const slots = this.#slots;
    const shelf = slots.shelf(slot)!;
    this.#takeOut(slot, shelf);
    this.#linkOn(shelf, slots.get(slot, Field.previous), slots.get(slot, Field.next));
    this.#index.remove(slot);
    slots.giveBack(slot);
    if (shelf.clearedAs !== Infinity) return false;
    if (shelf.entries === 0) this.#shelves.delete(shelf.name);
    return true;
  }

  /** What a slot holds counts no more; it keeps its key. */
  #takeOut(slot: Slot, shelf: Shelf): void {
    const slots = this.#slots;
    if (this.#walks.size > 0) for (const walk of this.#walks) walk.keep(slot);
    this.#linkByAge(slots.get(slot, Field.older), slots.get(slot, Field.newer));
    if (slots.endsAt(slot) !== Infinity) this.#ends.remove(slot);
    if (shelf.clearedAs === Infinity) this.#count(shelf, -1, -slots.get(slot, Field.bytes));
  }

  #linkByAge(older: Slot, newer: Slot): void {
    this.#slots.set(older, Field.newer, newer);
    this.#slots.set(newer, Field.older, older);
  }

  #linkOn(shelf: Shelf, previous: Slot, next: Slot): void {
    if (previous === 0) shelf.first = next;
    else this.#slots.set(previous, Field.next, next);
    this.#slots.set(next, Field.previous, previous);
  }

  #count(shelf: Shelf, entries: number, bytes: number): void {
    shelf.entries += entries;
    shelf.bytes += bytes;
    this.entries += entries;
    this.bytes += bytes;
  }
}
