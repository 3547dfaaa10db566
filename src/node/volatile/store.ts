/**
 * Which entries of volatile caches go when their time is over or there is no room, and how many in one log entry. All stand in one
 * list as they were written, so the least recently written one is its head, and a snapshot is a walk along it while writes go on.
 */
import type { CacheStore, Stored } from '../../modules/cache/rules.ts';
import { DueHeap, type Place } from '../../state-machine/due-heap.ts';
import { firstKeys, type Page } from '../../state-machine/first-keys.ts';
import { PartedMap } from '../../storage/parted-map.ts';
import { Fifo } from '../../wire/fifo.ts';
import type { Steps } from '../../wire/long-result.ts';

/** Most entries that go in one step for each reason, beyond one for each write: the next steps go on. */
const MOST_GONE = 2000;
/** A cache with so many entries gets a map that grows in parts. */
const MANY_ENTRIES = 16_384;

/** A cache until it is cleared or empty. */
interface Shelf {
  readonly name: string;
  items: Map<string, Item> | PartedMap<string, Item>;
  entries: number;
  bytes: number;
  /** How many caches had been cleared before this one was; `Infinity` while it is not. */
  clearedAs: number;
}

/** An entry. Its content never changes. */
export interface Item extends Stored {
  readonly shelf: Shelf;
  readonly key: string;
  readonly bytes: number;
  older: Item | null;
  newer: Item | null;
  end: ItemPlace | null;
}

/** A place in a heap whose keys are versions. */
type ItemPlace = Place<number> & { item?: Item };

/** Where a snapshot stands in the list. */
interface Walk {
  next: Item | null;
  /** The last version that belongs to it. */
  readonly last: number;
  /** What left the list before the walk came there. */
  readonly missed: DueHeap<number>;
}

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
  readonly #shelves = new Map<string, Shelf>();
  readonly #ends = new DueHeap<number>();
  readonly #walks = new Set<Walk>();
  /** Entries of cleared caches count for nothing at once, and leave the list bit by bit. */
  readonly #cleared = new Fifo<Iterator<Item>>();
  #clears = 0;
  #oldest: Item | null = null;
  #newest: Item | null = null;

  get(cache: string, key: string): Item | undefined {
    const item = this.#shelves.get(cache)?.items.get(key);
    return item !== undefined && item.endsAt > this.now ? item : undefined;
  }

  put(cache: string, key: string, value: Stored['value'], endsAt: number): number {
    const shelf = this.#shelves.get(cache) ?? this.#open(cache);
    const old = shelf.items.get(key);
    if (old !== undefined) this.#takeOut(old);
    const version = ++this.version;
    const older = this.#newest;
    const bytes = this.nextBytes;
    const item: Item = {
      shelf,
      key: old?.key ?? key,
      value,
      version,
      endsAt,
      bytes,
      older,
      newer: null,
      end: null,
    };
    if (older === null) this.#oldest = item;
    else older.newer = item;
    this.#newest = item;
    if (endsAt !== Infinity) item.end = enter(this.#ends, item, endsAt);
    shelf.items.set(key, item);
    this.#count(shelf, 1, bytes);
    if (shelf.entries === MANY_ENTRIES && shelf.items instanceof Map)
      shelf.items = parted(shelf.items);
    return version;
  }

  #open(name: string): Shelf {
    const shelf: Shelf = { name, items: new Map(), entries: 0, bytes: 0, clearedAs: Infinity };
    this.#shelves.set(name, shelf);
    return shelf;
  }

  remove(cache: string, key: string): void {
    this.#drop(this.get(cache, key)!);
  }

  clear(cache: string): boolean {
    const shelf = this.#shelves.get(cache);
    if (shelf === undefined) return false;
    this.#shelves.delete(cache);
    this.#count(shelf, -shelf.entries, -shelf.bytes);
    shelf.clearedAs = this.#clears++;
    this.#cleared.push(shelf.items.values());
    return true;
  }

  /** Keys with their versions; without a cache, names of caches. */
  scan(cache: string | null, page: Page): Steps<[string, number][]> {
    if (cache === null) return firstKeys(this.#shelves, page, () => 0);
    const pairs = this.#shelves.get(cache)?.items.entries() ?? [];
    return firstKeys(pairs, page, (item) => (item.endsAt > this.now ? item.version : undefined));
  }

  /** When the next entry ends; `Infinity` when none does. */
  get nextEnd(): number {
    return this.#ends.first?.at ?? Infinity;
  }

  /** Removes what has ended by now, after so many writes. */
  expire(writes: number): void {
    for (let left = MOST_GONE + writes; left > 0 && this.nextEnd <= this.now; ) {
      if (this.#drop((this.#ends.first as ItemPlace).item!)) left--;
    }
  }

  /** Removes the oldest entries beyond the limits, after so many writes; returns how many. */
  evict(writes: number, entries: number, bytes: number): number {
    let gone = 0;
    while (gone < MOST_GONE + writes && (this.entries > entries || this.bytes > bytes)) {
      if (this.#drop(this.#oldest!)) gone++;
    }
    return gone;
  }

  /** Frees some of what cleared caches held, which no result depends on; false when there was nothing. */
  sweep(): boolean {
    for (let left = 5 * MOST_GONE; left > 0; left--) {
      const items = this.#cleared.shift();
      if (items === undefined) return false;
      const { done, value } = items.next();
      if (done) continue;
      this.#drop(value);
      this.#cleared.push(items);
    }
    return true;
  }

  /** The entries as they are now, whatever is written while they are read. */
  freeze(): FrozenItems {
    const walk: Walk = { next: this.#oldest, last: this.version, missed: new DueHeap() };
    const clears = this.#clears;
    this.#walks.add(walk);
    return {
      next() {
        const item = advance(walk);
        return item && (item.shelf.clearedAs >= clears ? item : null);
      },
      release: () => void this.#walks.delete(walk),
    };
  }

  /** False when its cache was cleared before. */
  #drop(item: Item): boolean {
    const { shelf } = item;
    shelf.items.delete(item.key);
    this.#takeOut(item);
    if (shelf.clearedAs !== Infinity) return false;
    if (shelf.entries === 0) this.#shelves.delete(shelf.name);
    return true;
  }

  #takeOut(item: Item): void {
    const { older, newer, end, shelf } = item;
    if (this.#walks.size > 0) for (const walk of this.#walks) keepFor(walk, item);
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
    item.older = null;
    item.newer = null;
    if (end !== null) this.#ends.remove(end);
    if (shelf.clearedAs === Infinity) this.#count(shelf, -1, -item.bytes);
  }

  #count(shelf: Shelf, entries: number, bytes: number): void {
    shelf.entries += entries;
    shelf.bytes += bytes;
    this.entries += entries;
    this.bytes += bytes;
  }
}

function parted(items: Map<string, Item>): PartedMap<string, Item> {
  const parts = new PartedMap<string, Item>();
  for (const [key, item] of items) parts.set(key, item);
  return parts;
}

function enter(heap: DueHeap<number>, item: Item, at: number): ItemPlace {
  const place: ItemPlace = heap.add(item.version, at);
  place.item = item;
  return place;
}

/** An entry leaves the list. */
function keepFor(walk: Walk, item: Item): void {
  const { next, last, missed } = walk;
  if (next === null || item.version < next.version) return;
  if (item.version <= last) enter(missed, item, item.version);
  if (item === next) walk.next = item.newer;
}

function advance(walk: Walk): Item | undefined {
  const { next, last, missed } = walk;
  const place: ItemPlace | undefined = missed.first;
  if (place !== undefined && place.at < (next?.version ?? Infinity)) {
    missed.remove(place);
    return place.item;
  }
  if (next === null || next.version > last) return undefined;
  walk.next = next.newer;
  return next;
}
