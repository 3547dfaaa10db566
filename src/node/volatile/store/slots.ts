/**
 * How entries of volatile caches lie in memory: in numbered slots, whose fields are columns of arrays. With an object for each entry
 * and a `Map` over them, a put into a large cache takes twice as long, most of it in the collector and in misses of the CPU's cache.
 */
import type { Stored } from '../../../modules/cache/rules.ts';

/** The number of a slot; 0 is none, and may be written to. */
export type Slot = number;

/** A cache until it is cleared or empty. */
export interface Shelf {
  readonly name: string;
  /** What the hashes of its keys begin with. */
  readonly seed: number;
  /** The head of the list of its entries. */
  first: Slot;
  entries: number;
  bytes: number;
  /** How many caches had been cleared before this one was; `Infinity` while it is not. */
  clearedAs: number;
}

/** The content of a slot. */
export interface Item extends Stored {
  readonly shelf: Shelf;
  readonly key: string;
  /** What it counts for. */
  readonly bytes: number;
}

/** The integers of a slot: its neighbours by age and on its shelf, and its place among the ends. */
export const Field = {
  older: 0,
  newer: 1,
  previous: 2,
  next: 3,
  place: 4,
  hash: 5,
  bytes: 6,
} as const;

const FIELDS = 7;
/** Slots come in blocks, so that nothing is copied when there are more. */
const BLOCK_BITS = 12;
const BLOCK = 1 << BLOCK_BITS;
const IN_BLOCK = BLOCK - 1;

class Block {
  readonly integers = new Int32Array(BLOCK * FIELDS);
  readonly versions = new Float64Array(BLOCK);
  readonly ends = new Float64Array(BLOCK);
  readonly shelves: (Shelf | null)[] = Array(BLOCK).fill(null);
  readonly keys: string[] = Array(BLOCK).fill('');
  readonly values: Stored['value'][] = Array(BLOCK).fill('');
}

/** See the file's comment. */
export class Slots {
  /** The highest one that was ever taken. */
  last: Slot = 0;
  readonly #blocks = [new Block()];
  /** The head of the list of those that were given back. */
  #free: Slot = 0;

  take(shelf: Shelf, key: string): Slot {
    const slot = this.#free || ++this.last;
    if (slot === this.#free) this.#free = this.get(slot, Field.next);
    const block = (this.#blocks[slot >> BLOCK_BITS] ??= new Block());
    block.shelves[slot & IN_BLOCK] = shelf;
    block.keys[slot & IN_BLOCK] = key;
    return slot;
  }

  fill(slot: Slot, value: Stored['value'], version: number, endsAt: number): void {
    const block = this.#blocks[slot >> BLOCK_BITS]!;
    block.values[slot & IN_BLOCK] = value;
    block.versions[slot & IN_BLOCK] = version;
    block.ends[slot & IN_BLOCK] = endsAt;
  }

  giveBack(slot: Slot): void {
    const block = this.#blocks[slot >> BLOCK_BITS]!;
    block.shelves[slot & IN_BLOCK] = null;
    block.keys[slot & IN_BLOCK] = '';
    block.values[slot & IN_BLOCK] = '';
    this.set(slot, Field.next, this.#free);
    this.#free = slot;
  }

  get(slot: Slot, field: number): number {
    return this.#blocks[slot >> BLOCK_BITS]!.integers[(slot & IN_BLOCK) * FIELDS + field]!;
  }

  set(slot: Slot, field: number, value: number): void {
    this.#blocks[slot >> BLOCK_BITS]!.integers[(slot & IN_BLOCK) * FIELDS + field] = value;
  }

  /** Null for one that is free. */
  shelf(slot: Slot): Shelf | null {
    return this.#blocks[slot >> BLOCK_BITS]!.shelves[slot & IN_BLOCK]!;
  }

  key(slot: Slot): string {
    return this.#blocks[slot >> BLOCK_BITS]!.keys[slot & IN_BLOCK]!;
  }

  version(slot: Slot): number {
    return this.#blocks[slot >> BLOCK_BITS]!.versions[slot & IN_BLOCK]!;
  }

  endsAt(slot: Slot): number {
    return this.#blocks[slot >> BLOCK_BITS]!.ends[slot & IN_BLOCK]!;
  }

  stored(slot: Slot): Stored {
    const value = this.#blocks[slot >> BLOCK_BITS]!.values[slot & IN_BLOCK]!;
    return { value, version: this.version(slot), endsAt: this.endsAt(slot) };
  }

  item(slot: Slot): Item {
    const { value, version, endsAt } = this.stored(slot);
    return {
      value,
      version,
      endsAt,
      shelf: this.shelf(slot)!,
      key: this.key(slot),
      bytes: this.get(slot, Field.bytes),
    };
  }
}
