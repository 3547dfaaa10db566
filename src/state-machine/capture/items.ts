/**
 * Buffer of the change items of one log entry. Items are held until the entry commits, are
 * discarded when SQL rolls back, and are finally split into blocks. A transaction that exceeds its
 * size limit is recorded as a `reset` of its tables.
 */

import { ByteWriter } from '../../wire/bytes.ts';
import { Item, LAST_ITEM } from '../../wire/modules/changes/format.ts';
import { type FeedTable, feedTable } from './tables.ts';

/**
 * A transaction may use this share of `changeBytes`, up to `MAX_TRANSACTION_BYTES`. An entry may
 * use twice as much.
 */
const SHARE = 1 / 8;
const MAX_TRANSACTION_BYTES = 8 * 1024 * 1024;
/**
 * A block ends with the item that reaches either limit. An item refers to its table layout with one
 * byte.
 */
const BLOCK_BYTES = 64 * 1024;
const BLOCK_ITEMS = 256;
/** A larger buffer is not reused for the next entry. */
const REUSED_BYTES = 1024 * 1024;

/**
 * Whole transactions of one entry, or part of a large one. Each transaction is one event of the
 * feed.
 */
export interface Block {
  readonly events: number;
  /** Whether the transaction continues in the next block. */
  readonly more: boolean;
  /** Indexed by the table number in each item. */
  readonly tables: readonly Pick<FeedTable, 'folded' | 'bytes'>[];
  readonly items: Uint8Array;
}

/** Must copy the block: its `items` are overwritten afterwards. */
export type KeepBlock = (block: Block) => void;

export class Items {
  /** Callers write an item's body here, after `add`. */
  out: ByteWriter = new ByteWriter();
  readonly feedBytes: number;
  /** For the current transaction: the only scope in which it can change a table, if there is one. */
  scopeOf: ((table: string) => string | undefined) | undefined;
  readonly #maxBytes: number;
  count = 0;
  /** Per item. The arrays are reused across entries, so they may be longer than `count`. */
  #tables: FeedTable[] = [];
  #starts: number[] = [];
  /**
   * The item count at the end of each non-empty transaction. `begun` is the count when the current
   * one began.
   */
  #ends: number[] = [];
  #transactions = 0;
  protected begun = 0;
  /** The length of `out` beyond which the current transaction is too large. */
  #limit: number;
  /** Tables that have a `reset` item in the current transaction. */
  readonly #reset = new Set<string>();

  constructor(changeBytes: number) {
    this.feedBytes = changeBytes;
    this.#maxBytes = Math.min(changeBytes * SHARE, MAX_TRANSACTION_BYTES);
    this.#limit = this.#maxBytes;
  }

  /** Begins an item. If the size limit is reached, resets its table instead and returns false. */
  add(kind: number, table: FeedTable): boolean {
    const fits = this.out.length <= this.#limit;
    if (fits) this.#push(kind, table);
    else this.reset(table.name);
    return fits;
  }

  /** Records that a table changed, without listing the rows. A transaction has one such item per table, unless `isRepeated`. */
  reset(name: string, isRepeated: boolean = false): void {
    if (this.#reset.has(name) && !isRepeated) return;
    this.#reset.add(name);
    const scope = this.scopeOf?.(name);
    this.#push(Item.reset, feedTable(scope ? [name, [], [], false, scope] : [name]));
  }

  /** Discards all but the first `count` items. */
  undo(count: number): void {
    if (count >= this.count) return;
    for (let at = count; at < this.count && this.#reset.size > 0; at++)
      if (this.out.bytes[this.#starts[at]!] === Item.reset)
        this.#reset.delete(this.#tables[at]!.name);
    this.out.length = this.#starts[count]!;
    this.count = count;
  }

  /** Ends the current transaction and begins the next. */
  next(): void {
    if (this.count !== this.begun) this.#end();
    this.scopeOf = undefined;
  }

  #end(): void {
    if (this.#reset.size > 0 || this.#starts[this.count - 1]! > this.#limit) this.#settleResets();
    this.out.bytes[this.#starts[this.count - 1]!]! += LAST_ITEM;
    this.begun = this.count;
    this.#ends[this.#transactions++] = this.begun;
    this.#limit = Math.min(this.out.length, this.#maxBytes) + this.#maxBytes;
  }

  /** Like `next`, before a write of an upload. */
  nextWrite(_sequence: number): void {
    this.next();
  }

  clear(): void {
    this.scopeOf = undefined;
    if (this.out.bytes.length > REUSED_BYTES) {
      this.out = new ByteWriter();
      [this.#tables, this.#starts, this.#ends] = [[], [], []];
    }
    if (this.count === 0) return;
    this.out.length = 0;
    this.count = 0;
    this.#transactions = 0;
    this.begun = 0;
    this.#limit = this.#maxBytes;
    if (this.#reset.size > 0) this.#reset.clear();
  }

  /** Passes all blocks of the committed entry to `keep`, and clears the buffer. */
  drain(keep: KeepBlock): void {
    this.next();
    const ends = this.#ends;
    for (let from = 0, at = 0; at < this.#transactions; from = ends[at - 1]!) {
      const first = at++;
      while (at < this.#transactions && this.#fits(from, ends[at]!)) at++;
      this.#cut(keep, from, ends[at - 1]!, at - first);
    }
    this.clear();
  }

  #push(kind: number, table: FeedTable): void {
    this.#tables[this.count] = table;
    this.#starts[this.count++] = this.out.length;
    this.out.u8(kind);
    this.out.u8(0);
  }

  /** Replaces the items of an oversized transaction with one `reset` per table. */
  #settleResets(): void {
    if (this.#starts[this.count - 1]! > this.#limit) {
      const tables = new Set(this.#tables.slice(this.begun, this.count));
      this.undo(this.begun);
      for (const { name } of tables) this.reset(name);
    }
    this.#reset.clear();
  }

  #fits(from: number, to: number): boolean {
    return to - from <= BLOCK_ITEMS && this.#starts[to - 1]! - this.#starts[from]! < BLOCK_BYTES;
  }

  /** Emits a range as blocks. Only a single transaction can need more than one. */
  #cut(keep: KeepBlock, start: number, end: number, events: number): void {
    for (let from = start, to = start; from < end; from = to) {
      to = Math.min(end, from + BLOCK_ITEMS);
      while (!this.#fits(from, to)) to--;
      keep(this.#blockOf(from, to, events, to < end));
    }
  }

  #blockOf(from: number, to: number, events: number, more: boolean): Block {
    const { bytes, length } = this.out;
    const tables = [this.#tables[from]!];
    for (let item = from, number = 0; item < to; item++) {
      const table = this.#tables[item]!;
      if (tables[number] !== table) {
        // Compare by layout, not identity: replicas differ in how often they have described a
        // table.
        number = tables.findIndex(({ layout }) => layout === table.layout);
        if (number < 0) number = tables.push(table) - 1;
      }
      bytes[this.#starts[item]! + 1] = number;
    }
    const items = bytes.subarray(this.#starts[from], to < this.count ? this.#starts[to] : length);
    return { events, more, tables, items };
  }
}
