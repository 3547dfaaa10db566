/**
 * Finds the statements of a script that belong to one table rebuild, and must therefore commit together. There are three
 * orders, which all free the table's name and then fill it again:
 *
 * - Create a new table, copy the rows, drop the table or rename it away, and rename the new one.
 * - Rename the table away, create it again, copy the rows back, and drop the old one.
 * - Copy the rows to a backup table, drop the table, create it again, copy them back, and drop the backup.
 */
import { tableChangeAt } from './rebuilds.ts';
import { rowWriteOf } from './row-writes.ts';

/** A table that the script has created, renamed or filled. */
interface Holder {
  readonly from: number;
  /** The tables whose rows it has received. */
  readonly sources: Set<string>;
}

/** The first and last position of a rebuild. */
export type Span = readonly [first: number, last: number];

export class RebuildSpans {
  /** In order, and without overlaps. */
  readonly #spans: Span[] = [];
  readonly #holders = new Map<string, Holder>();
  /** The position of the statement that has freed each name. */
  readonly #freed = new Map<string, number>();
  /** The new name of each table that was renamed. */
  readonly #renamed = new Map<string, string>();
  /** The start of the rebuild that has left each table to be dropped. */
  readonly #leftovers = new Map<string, number>();
  readonly #needsCopy: boolean;
  #count = 0;

  /** With `needsCopy`, a table that is loaded in another way than by a copy starts no span. Such a load may be very large. */
  constructor(needsCopy: boolean = false) {
    this.#needsCopy = needsCopy;
  }

  /** Adds the next statement. */
  add(sql: string): void {
    const at = this.#count++;
    const change = tableChangeAt(sql);
    if (change?.verb === 'drop') this.#drop(at, change.table);
    else if (change?.verb === 'rename') this.#rename(at, change.table, change.to);
    else if (change?.verb === 'create') this.#holderOf(change.table, at);
    if (!/select/i.test(sql)) return;
    const { table, sources } = rowWriteOf(sql);
    for (const source of sources) this.#copy(at, source, table);
  }

  /** The rebuild that includes the statement at `position`, if any. */
  around(position: number): Span | undefined {
    const spans = this.#spans;
    let low = 0;
    for (let high = spans.length; low < high;) {
      const middle = (low + high) >> 1;
      if (spans[middle]![1] < position) low = middle + 1;
      else high = middle;
    }
    const span = spans[low];
    return span !== undefined && span[0] <= position ? span : undefined;
  }

  /** The last position of that rebuild, or else `position`. */
  endOf(position: number): number {
    return this.around(position)?.[1] ?? position;
  }

  #drop(at: number, table: string): void {
    const first = this.#leftovers.get(table);
    if (first !== undefined) this.#join(first, at);
    this.#leftovers.delete(table);
    this.#holders.delete(table);
    this.#freed.set(table, at);
  }

  #rename(at: number, table: string, to: string): void {
    const holder = this.#holderOf(table, at);
    const freed = this.#freed.get(to);
    if (freed !== undefined) {
      const isLoad = this.#needsCopy && holder.sources.size === 0;
      this.#join(isLoad ? freed : Math.min(holder.from, freed), at);
      const old = this.#renamed.get(to);
      if (old !== undefined && this.#holders.has(old)) this.#leftovers.set(old, freed);
    }
    this.#renamed.set(table, to);
    this.#holders.delete(table);
    this.#holders.set(to, { from: at, sources: new Set([table]) });
    this.#freed.delete(to);
    this.#freed.set(table, at);
  }

  #copy(at: number, source: string, table: string): void {
    this.#holderOf(table, at).sources.add(source);
    const freed = this.#freed.get(table);
    const holder = this.#holders.get(source);
    if (freed === undefined || !holder?.sources.has(table)) return;
    const first = Math.min(holder.from, freed);
    this.#join(first, at);
    this.#leftovers.set(source, first);
  }

  #holderOf(table: string, at: number): Holder {
    const holder = this.#holders.get(table) ?? { from: at, sources: new Set<string>() };
    this.#holders.set(table, holder);
    return holder;
  }

  #join(first: number, last: number): void {
    const spans = this.#spans;
    let start = first;
    while (spans.length > 0 && spans.at(-1)![1] >= start) start = Math.min(start, spans.pop()![0]);
    spans.push([start, last]);
  }
}
