/**
 * A multi-version map for the state machine's sessions and records. A checkpoint forks it in O(1),
 * reads the fork while writes continue, and lists the keys changed since an earlier fork without a
 * scan.
 *
 * Each fork or mark closes an epoch. A key has a chain of cells, newest first, each tagged with the
 * epoch that wrote it. An older cell is retained only while an open fork can see it. Each epoch
 * lists the keys that it wrote. Later writes collect garbage a few steps at a time, so that no
 * single operation is slow.
 *
 * Values are never copied, so a value that a fork can see must not be modified in place.
 */
import { assert, must } from '../util/assert.ts';
import { VERSIONED_MAP_SWEEP } from './limits.ts';
import { ShardedMap } from './sharded-map.ts';

/** A point in the history of a map. Marks increase. */
export type Mark = number;

/** A read-only snapshot of the map. */
export interface Fork<K extends string | number, V> {
  readonly mark: Mark;
  get(key: K): V | undefined;
  /** All pairs, in unspecified order. The map may change during the iteration. */
  entries(): IterableIterator<[K, V]>;
  /**
   * Keys set or deleted between `mark` and this fork, each once. The caller must never ask for an
   * earlier mark afterwards, because that history is discarded once no fork is open.
   */
  dirtySince(mark: Mark): IterableIterator<K>;
  /** Closes the fork. A second call does nothing. */
  release(): void;
}

/** One version of a key's value. */
interface Cell<V> {
  epoch: number;
  /** `undefined`: deleted. */
  value: V | undefined;
  older: Cell<V> | null;
}

/** The map's record of an open fork. */
interface Holder<K> {
  readonly epoch: number;
  /** Keys that retain an older cell for this fork and no newer one. */
  readonly retained: K[];
}

/** Keys whose chains may contain obsolete cells. */
interface Garbage<K> {
  readonly keys: K[];
  /**
   * True if the keys come from a released fork. Another fork that sees their older cells inherits
   * them.
   */
  readonly retained: boolean;
}

/** Keys written in one epoch. */
interface Written<K> {
  readonly epoch: number;
  readonly keys: K[];
}

/**
 * A map from strings or numbers to values other than `undefined`. For byte strings see `keyOfBytes`.
 *
 * @example
 * const map = new VersionedMap<string, number>();
 * map.set('a', 1);
 * const fork = map.fork();
 * map.set('a', 2);
 * fork.get('a'); // 1
 */
export class VersionedMap<K extends string | number, V> {
  readonly #cells: ShardedMap<K, Cell<V>> | Map<K, Cell<V>>;
  /** Epochs after the last forgotten mark, oldest first. The last one is open. */
  #written: Written<K>[] = [{ epoch: 1, keys: [] }];
  /** Open forks, oldest first. */
  readonly #holders: Holder<K>[] = [];
  readonly #garbage: Garbage<K>[] = [];
  #epoch = 1;
  /** History before `#floor` is discarded. It advances to `#wanted` when no fork is open. */
  #floor: Mark = 0;
  #wanted: Mark = 0;
  #size = 0;

  /** A map that `isSmall` has no shards, which take kilobytes. */
  constructor(isSmall: boolean = false) {
    this.#cells = isSmall ? new Map() : new ShardedMap();
  }

  get size(): number {
    return this.#size;
  }

  get(key: K): V | undefined {
    return this.#cells.get(key)?.value;
  }

  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  set(key: K, value: V): void {
    assert(value !== undefined, 'undefined is not a value');
    this.#write(key, value);
  }

  /** Returns false if the key did not exist. */
  delete(key: K): boolean {
    if (!this.has(key)) return false;
    this.#write(key, undefined);
    return true;
  }

  /** All pairs, in unspecified order. */
  *entries(): IterableIterator<[K, V]> {
    for (const [key, { value }] of this.#cells.entries())
      if (value !== undefined) yield [key, value];
  }

  /** Closes an epoch without a fork, so that changes can be counted from here. */
  mark(): Mark {
    const mark = this.#epoch++;
    this.#written.push({ epoch: this.#epoch, keys: [] });
    return mark;
  }

  /** Freezes the map as it is now, in O(1). */
  fork(): Fork<K, V> {
    const mark = this.mark();
    const holder: Holder<K> = { epoch: mark, retained: [] };
    this.#holders.push(holder);
    let asked: Mark = 0;
    let open = true;
    return {
      mark,
      get: (key) => this.#valueAt(key, mark),
      entries: () => this.#entriesAt(mark),
      dirtySince: (since) => {
        asked = Math.max(asked, since);
        return this.#dirtyBetween(since, mark);
      },
      release: () => {
        if (!open) return;
        open = false;
        this.#release(holder);
        this.forget(asked);
      },
    };
  }

  /** Number of keys written after `mark`. A key counts once for each epoch that wrote it. */
  dirtyCount(mark: Mark): number {
    let count = 0;
    for (const { epoch, keys } of this.#written) if (epoch > mark) count += keys.length;
    return count;
  }

  /** Allows history before `mark` to be discarded, including the tombstones of deleted keys. */
  forget(mark: Mark): void {
    assert(mark < this.#epoch, 'a mark lies in the past');
    this.#wanted = Math.max(this.#wanted, mark);
    if (this.#holders.length > 0 || this.#wanted === this.#floor) return;
    this.#floor = this.#wanted;
    const kept = this.#written.findIndex(({ epoch }) => epoch > this.#floor);
    for (const { keys } of this.#written.splice(0, kept)) this.#discard(keys, false);
  }

  /**
   * Counts all cells, including old versions and tombstones. It walks the whole map, for tests and
   * diagnosis.
   */
  retainedCells(): number {
    let count = 0;
    for (let cell of this.#cells.values()) {
      for (count++; cell.older !== null; count++) cell = cell.older;
    }
    return count;
  }

  #write(key: K, value: V | undefined): void {
    if (this.#garbage.length > 0) this.#sweep();
    const cell = this.#cells.get(key);
    this.#size += Number(value !== undefined) - Number(cell?.value !== undefined);
    if (cell !== undefined && cell.epoch === this.#epoch) {
      cell.value = value;
      return;
    }
    this.#written.at(-1)!.keys.push(key);
    if (cell === undefined) {
      this.#cells.set(key, { epoch: this.#epoch, value, older: null });
      return;
    }
    const newest = this.#holders.at(-1);
    if (newest !== undefined && newest.epoch >= cell.epoch) {
      newest.retained.push(key);
      this.#cells.set(key, { epoch: this.#epoch, value, older: cell });
    } else {
      // No fork sees this version, so overwrite it. Older versions stay in the chain.
      cell.epoch = this.#epoch;
      cell.value = value;
    }
  }

  #cellAt(key: K, epoch: number): Cell<V> | null {
    let cell = this.#cells.get(key) ?? null;
    while (cell !== null && cell.epoch > epoch) cell = cell.older;
    return cell;
  }

  #valueAt(key: K, epoch: number): V | undefined {
    return this.#cellAt(key, epoch)?.value;
  }

  *#entriesAt(epoch: number): IterableIterator<[K, V]> {
    // Keys visible to the fork are not removed while it is open, and keys added later have no cell
    // that old.
    for (const key of this.#cells.keys()) {
      const value = this.#valueAt(key, epoch);
      if (value !== undefined) yield [key, value];
    }
  }

  *#dirtyBetween(since: Mark, until: Mark): IterableIterator<K> {
    assert(since >= this.#floor, () => `changes since ${since} are forgotten`);
    for (const { epoch, keys } of this.#written.slice()) {
      if (epoch <= since) continue;
      if (epoch > until) break;
      // A key that was written again before the fork is listed by the later epoch.
      for (const key of keys) if (this.#cellAt(key, until)?.epoch === epoch) yield key;
    }
  }

  #release(holder: Holder<K>): void {
    this.#holders.splice(this.#holders.indexOf(holder), 1);
    this.#discard(holder.retained, true);
  }

  #discard(keys: K[], retained: boolean): void {
    if (keys.length > 0) this.#garbage.push({ keys, retained });
  }

  #sweep(): void {
    for (let steps = 0; steps < VERSIONED_MAP_SWEEP; steps++) {
      const garbage = this.#garbage.at(-1);
      if (garbage === undefined) return;
      const key = must(garbage.keys.pop());
      if (garbage.keys.length === 0) this.#garbage.pop();
      this.#trim(key, garbage.retained);
    }
  }

  /**
   * Drops a key's cells that no fork sees, and the key itself once no delta needs its tombstone.
   */
  #trim(key: K, retained: boolean): void {
    const head = this.#cells.get(key);
    if (head === undefined) return;
    for (let cell = head; cell.older !== null;) {
      const holder = this.#holderBetween(cell.older.epoch, cell.epoch);
      if (holder === null) {
        cell.older = cell.older.older;
      } else {
        cell = cell.older;
        if (retained) holder.retained.push(key);
      }
    }
    if (head.older === null && head.value === undefined && head.epoch <= this.#floor) {
      this.#cells.delete(key);
    }
  }

  /** The newest open fork that sees a cell written in `from` and replaced in `until`. */
  #holderBetween(from: number, until: number): Holder<K> | null {
    for (let i = this.#holders.length - 1; i >= 0; i--) {
      const holder = this.#holders[i]!;
      if (holder.epoch < until) return holder.epoch >= from ? holder : null;
    }
    return null;
  }
}
