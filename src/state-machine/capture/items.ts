/**
 * How many bytes of changes a transaction and a log entry may have before the feed says `reset` instead, and how they are cut into blocks.
 * Items wait here until their entry has taken effect, and are taken back with what SQL undoes.
 */
import { Item, LAST_ITEM } from '../../modules/changes/format.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { type FeedTable, feedTable } from './tables.ts';

/** A transaction has this share of `changeBytes`, up to `MAX_TRANSACTION_BYTES`; an entry has twice as much. */
const SHARE = 1 / 8;
const MAX_TRANSACTION_BYTES = 8 * 1024 * 1024;
/** A block ends with the item that reaches one of these. A byte numbers the layouts of its items. */
const BLOCK_BYTES = 64 * 1024;
const BLOCK_ITEMS = 256;
/** A larger buffer is not kept for the next entry. */
const KEPT_BYTES = 1024 * 1024;

/** Whole transactions of one entry, or a piece of a large one. Each is an event of the feed. */
export interface Block {
  readonly events: number;
  /** Its transaction goes on in the next block. */
  readonly more: boolean;
  /** In the order of the numbers that its items have. */
  readonly tables: readonly Pick<FeedTable, 'folded' | 'bytes'>[];
  readonly items: Uint8Array;
}

/** Copies a block, whose `items` are written over afterwards. */
export type KeepBlock = (block: Block) => void;

/** See the file's comment. */
export class Items {
  /** What follows the head of an item is written here. */
  out: ByteWriter = new ByteWriter();
  readonly #mostBytes: number;
  /** How many items there are. */
  count = 0;
  /** Of each item. Lists are written over, not made anew for each entry: they may be longer than their counts. */
  #tables: FeedTable[] = [];
  #starts: number[] = [];
  /** How many items there were at the end of each transaction that has any, and when the running one began. */
  #ends: number[] = [];
  #transactions = 0;
  protected begun = 0;
  /** The length of `out` beyond which the running transaction is too large. */
  #limit: number;
  /** Tables for which it has a `reset`. */
  readonly #reset = new Set<string>();

  constructor(changeBytes: number) {
    this.#mostBytes = Math.min(changeBytes * SHARE, MAX_TRANSACTION_BYTES);
    this.#limit = this.#mostBytes;
  }

  /** Begins an item. False when there is no room for it, and its table is reset instead. */
  add(kind: number, table: FeedTable): boolean {
    const fits = this.out.length <= this.#limit;
    if (fits) this.#push(kind, table);
    else this.reset(table.name);
    return fits;
  }

  /** The transaction changes a table in ways that are not told. */
  reset(name: string): void {
    if (this.#reset.has(name)) return;
    this.#reset.add(name);
    this.#push(Item.reset, feedTable([name]));
  }

  /** Takes back all but the first `count`. */
  undo(count: number): void {
    if (count >= this.count) return;
    for (let at = count; at < this.count && this.#reset.size > 0; at++)
      if (this.out.bytes[this.#starts[at]!] === Item.reset)
        this.#reset.delete(this.#tables[at]!.name);
    this.out.length = this.#starts[count]!;
    this.count = count;
  }

  /** The running transaction ends, and the next begins. */
  next(): void {
    if (this.count === this.begun) return;
    if (this.#reset.size > 0 || this.#starts[this.count - 1]! > this.#limit) this.#settleResets();
    this.out.bytes[this.#starts[this.count - 1]!]! += LAST_ITEM;
    this.begun = this.count;
    this.#ends[this.#transactions++] = this.begun;
    this.#limit = Math.min(this.out.length, this.#mostBytes) + this.#mostBytes;
  }

  /** Nothing of the entry stays. */
  clear(): void {
    if (this.out.bytes.length > KEPT_BYTES) {
      this.out = new ByteWriter();
      [this.#tables, this.#starts, this.#ends] = [[], [], []];
    }
    if (this.count === 0) return;
    this.out.length = 0;
    this.count = 0;
    this.#transactions = 0;
    this.begun = 0;
    this.#limit = this.#mostBytes;
    if (this.#reset.size > 0) this.#reset.clear();
  }

  /** The entry has taken effect: `keep` gets all that it changed. */
  give(keep: KeepBlock): void {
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

  /** A transaction that ran out of room keeps a `reset` for each of its tables, and nothing else. */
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

  /** Several transactions fit into one block; a single one may need more. */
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
        // By their texts: whether a table was described once or twice differs between replicas.
        number = tables.findIndex(({ layout }) => layout === table.layout);
        if (number < 0) number = tables.push(table) - 1;
      }
      bytes[this.#starts[item]! + 1] = number;
    }
    const items = bytes.subarray(this.#starts[from], to < this.count ? this.#starts[to] : length);
    return { events, more, tables, items };
  }
}
