/**
 * Finds the k nearest rows from bounds on their distances. It measures rows in the order of their
 * bounds, until no other bound is below the k-th distance. Data that the codes separate badly
 * therefore costs time and not recall.
 *
 * The result depends only on the sequence of bounds, so a write gets the same rows as a read.
 */
import { SqlFailure } from '../sqlite/extension.ts';

/** A rowid or a primary key. Text stays in bytes, because it may be invalid UTF-8. */
export type Key = bigint | number | { readonly isText: boolean; readonly bytes: Uint8Array };

export interface Neighbor {
  readonly key: Key;
  /** Infinity stands for NULL. */
  readonly distance: number;
}

interface Candidate {
  readonly key: Key;
  readonly bound: number;
  /** Its position in the index. */
  readonly position: number;
}

/** An index with fewer rows is searched exactly. */
const EXACT_ROWS = 256;
/** Candidates that may wait to be measured. */
const PENDING_MAX = 32_768;
const RESULTS_MAX = 100_000;
/** Looking up a row costs about as much as reading this many in a scan of the table. */
const LOOKUP_COST = 4;

export class Ranking {
  /** The k-th distance so far. Rows with a larger bound need not be offered. */
  limit: number = Infinity;
  /** Set when a scan of the table has become cheaper than continuing. */
  prefersScan = false;
  readonly #k: number;
  readonly #measure: (key: Key) => number;
  readonly #nearest = new Heap<Neighbor>((a, b) => compareNeighbors(a, b) > 0);
  readonly #pending = new Heap<Candidate>(
    (a, b) => a.bound < b.bound || (a.bound === b.bound && a.position < b.position),
  );
  #offered = 0;
  #nextRound = EXACT_ROWS;
  /** The number of index entries at the last candidate. */
  #scanned = 0;

  /** `k` is positive. `measure` returns the exact distance of a row. */
  constructor(k: number, measure: (key: Key) => number) {
    this.#k = k;
    this.#measure = measure;
  }

  offer(key: Key, bound: number, position: number): void {
    if (bound > this.limit || this.prefersScan) return;
    this.#pending.push({ key, bound, position });
    this.#scanned = position + 1;
    if (this.#pending.items.length === PENDING_MAX) {
      this.#measurePending();
    } else if (++this.#offered === this.#nextRound) {
      // Lowers the limit early, so that few rows become candidates.
      this.#nextRound *= 2;
      this.#measureBest(Math.min(this.#k, EXACT_ROWS));
    }
  }

  /** Called after the last offer. */
  finish(): void {
    if (this.#offered >= EXACT_ROWS) this.#measurePending();
    else for (const { key } of this.#pending.items) this.add(key, this.#measure(key));
  }

  #measurePending(): void {
    if (this.prefersScan) return;
    this.#measureBest(this.#k);
    const { items } = this.#pending;
    let left = 0;
    for (const { bound } of items) if (bound <= this.limit) left++;
    this.prefersScan = left > EXACT_ROWS && left * LOOKUP_COST > this.#scanned;
    if (!this.prefersScan) this.#measureBest(left);
    items.length = 0;
  }

  #measureBest(count: number): void {
    const pending = this.#pending;
    while (count-- > 0 && pending.items.length > 0 && pending.items[0]!.bound <= this.limit) {
      const { key } = pending.pop();
      this.add(key, this.#measure(key));
    }
  }

  /** Adds a row whose distance is known. */
  add(key: Key, distance: number): void {
    if (distance > this.limit) return;
    const nearest = this.#nearest;
    nearest.push({ key, distance });
    if (nearest.items.length > this.#k) nearest.pop();
    if (nearest.items.length === this.#k) this.limit = nearest.items[0]!.distance;
    if (nearest.items.length > RESULTS_MAX) {
      throw new SqlFailure(`vector_top_k: more than ${RESULTS_MAX} rows; use a smaller k`);
    }
  }

  /** Nearest first, and equal distances by key. */
  neighbors(): Neighbor[] {
    return this.#nearest.items.sort(compareNeighbors);
  }
}

function compareNeighbors(a: Neighbor, b: Neighbor): number {
  if (a.distance !== b.distance) return a.distance < b.distance ? -1 : 1;
  return compareKeys(a.key, b.key);
}

/** SQLite's order with the BINARY collation. */
function compareKeys(a: Key, b: Key): number {
  if (typeof a !== 'object') return typeof b === 'object' || a < b ? -1 : 1;
  if (typeof b !== 'object') return 1;
  if (a.isText !== b.isText) return a.isText ? -1 : 1;
  const at = a.bytes.findIndex((byte, i) => byte !== b.bytes[i]);
  return at < 0 ? -1 : a.bytes[at]! - (b.bytes[at] ?? -1);
}

/** A binary heap whose first item precedes all others. */
class Heap<T> {
  readonly items: T[] = [];
  readonly #precedes: (a: T, b: T) => boolean;

  constructor(precedes: (a: T, b: T) => boolean) {
    this.#precedes = precedes;
  }

  push(item: T): void {
    const { items } = this;
    let at = items.length;
    for (; at > 0 && this.#precedes(item, items[(at - 1) >> 1]!); at = (at - 1) >> 1) {
      items[at] = items[(at - 1) >> 1]!;
    }
    items[at] = item;
  }

  pop(): T {
    const { items } = this;
    const first = items[0]!;
    const last = items.pop()!;
    let at = 0;
    for (let child = 1; child < items.length; at = child, child = 2 * at + 1) {
      if (child + 1 < items.length && this.#precedes(items[child + 1]!, items[child]!)) child++;
      if (!this.#precedes(items[child]!, last)) break;
      items[at] = items[child]!;
    }
    if (items.length > 0) items[at] = last;
    return first;
  }
}
