/**
 * How the slot of a key is found: in hash tables with linear probing, of which there are many, so that none is slow to grow. Hashes
 * have a seed of their node's own: no result depends on them, and nobody can choose keys that collide.
 */
import { Field, type Shelf, type Slot, type Slots } from './slots.ts';

/** The upper bits of a hash choose the table. */
const TABLE_SHIFT = 24;
const TABLES = 1 << (32 - TABLE_SHIFT);

/** 32 bits of a text. */
export function hashOf(seed: number, text: string): number {
  let hash = seed;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return hash;
}

/** See the file's comment. */
export class KeyIndex {
  readonly #slots: Slots;
  /** Pairs of slot and hash, at most half of them used. */
  readonly #tables: Int32Array[] = Array.from({ length: TABLES }, () => new Int32Array(16));
  readonly #counts = new Int32Array(TABLES);

  constructor(slots: Slots) {
    this.#slots = slots;
  }

  find(shelf: Shelf, key: string, hash: number): Slot {
    const slots = this.#slots;
    const table = this.#tables[hash >>> TABLE_SHIFT]!;
    const mask = table.length - 2;
    for (let at = hash & mask; table[at] !== 0; at = (at + 2) & mask) {
      const slot = table[at]!;
      if (table[at + 1] === hash && slots.shelf(slot) === shelf && slots.key(slot) === key)
        return slot;
    }
    return 0;
  }

  add(slot: Slot, hash: number): void {
    const which = hash >>> TABLE_SHIFT;
    const table = this.#tables[which]!;
    this.#slots.set(slot, Field.hash, hash);
    enter(table, slot, hash);
    if (++this.#counts[which]! * 4 > table.length) this.#tables[which] = doubled(table);
  }

  remove(slot: Slot): void {
    const hash = this.#slots.get(slot, Field.hash);
    const table = this.#tables[hash >>> TABLE_SHIFT]!;
    const mask = table.length - 2;
    let hole = hash & mask;
    while (table[hole] !== slot) hole = (hole + 2) & mask;
    // Those that had to pass it move up.
    for (let at = (hole + 2) & mask; table[at] !== 0; at = (at + 2) & mask) {
      const home = table[at + 1]! & mask;
      if (((at - home) & mask) < ((at - hole) & mask)) continue;
      table[hole] = table[at]!;
      table[hole + 1] = table[at + 1]!;
      hole = at;
    }
    table[hole] = 0;
    this.#counts[hash >>> TABLE_SHIFT]!--;
  }
}

function enter(table: Int32Array, slot: Slot, hash: number): void {
  const mask = table.length - 2;
  let at = hash & mask;
  while (table[at] !== 0) at = (at + 2) & mask;
  table[at] = slot;
  table[at + 1] = hash;
}

function doubled(table: Int32Array): Int32Array {
  const larger = new Int32Array(2 * table.length);
  for (let at = 0; at < table.length; at += 2)
    if (table[at] !== 0) enter(larger, table[at]!, table[at + 1]!);
  return larger;
}
