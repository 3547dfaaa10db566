/**
 * The reserved ids of interactive transactions, on their way from the leader's blocks through a view into the transcript.
 *
 *     uint tables, then per table: text name, uint ranges, then per range: value first, uint length - 1
 */
import { type ByteReader, type ByteWriter, malformed } from '../../wire/bytes.ts';
import { readValue, writeValue } from '../../wire/value.ts';

/** A counter beyond this is damaged. A sequence cannot get there by counting, because no row moves it beyond 2^62. */
export const NEXT_MAX: bigint = 2n ** 63n - 2n ** 48n;

/** Both ends are included. */
export type IdRange = readonly [first: bigint, last: bigint];
/** By the folded name of the table, in the order of use. */
export type IdRanges = Map<string, IdRange[]>;

/** Plain data, so that a thread can get a copy. */
export interface IdSupply {
  /** Reserved ids that no statement has drawn. The transactions of a database share them. */
  spare: IdRanges;
  /** Tables whose sequence is only in this transaction's pages, so that no id can be reserved. */
  readonly unreserved: Set<string>;
}

/** By table: the number of ids that a statement lacks, and the lowest that its view could use. */
export type Shortages = Map<string, { count: bigint; readonly from: bigint }>;

export function noSupply(): IdSupply {
  return { spare: new Map(), unreserved: new Set() };
}

export function addRange(ids: IdRanges, table: string, range: IdRange): void {
  const ranges = ids.get(table);
  const previous = ranges?.at(-1);
  if (ranges === undefined) ids.set(table, [range]);
  else if (previous?.[1] === range[0] - 1n) ranges[ranges.length - 1] = [previous[0], range[1]];
  else ranges.push(range);
}

export function countIds(ranges: readonly IdRange[] = []): bigint {
  let count = 0n;
  for (const [first, last] of ranges) count += last - first + 1n;
  return count;
}

/** The highest id of the table's rows in a range, or 0n. */
type Highest = (first: bigint, last: bigint) => bigint;

/** Removes and returns the next id, or 0n. It skips the ids that rows have got past the sequence. */
function takeFree(ranges: IdRange[] | undefined, highest: Highest): bigint {
  while (ranges?.[0] !== undefined) {
    const [first, last] = ranges[0];
    const taken = highest(first, last);
    const id = taken === 0n ? first : taken + 1n;
    if (id < last) ranges[0] = [id + 1n, last];
    else ranges.shift();
    if (id <= last) return id;
  }
  return 0n;
}

/** The ids for one run of a statement: first those that it owns, and in a view then those of the supply, which it keeps. */
export class IdSource {
  /** Set if the run has used ids that are not reserved. It must then be repeated. */
  shortages: Shortages | null = null;
  readonly #owner: { ids?: IdRanges };
  readonly #supply: IdSupply | null;
  /** The owned ids that this run has not used. */
  readonly #unused: IdRanges | undefined;

  constructor(owner: { ids?: IdRanges }, supply: IdSupply | null) {
    this.#owner = owner;
    this.#supply = supply;
    if (owner.ids) this.#unused = new Map([...owner.ids].map(([table, all]) => [table, [...all]]));
  }

  /** Whether the counter may be below the ids that `take` returns. A view leaves that to the replay where it can. */
  mustCount(table: string): boolean {
    return this.#supply?.unreserved.has(table) !== false;
  }

  /** Returns 0n if the id must come from the counter. */
  take(table: string, highest: Highest): bigint {
    const owned = takeFree(this.#unused?.get(table), highest);
    if (owned !== 0n || this.#supply === null) return owned;
    const ranges = this.#supply.spare.get(table);
    const last = this.#owner.ids?.get(table)?.at(-1)?.[1];
    // A statement's ids are consecutive, so it does not continue in another block or beyond a row.
    if (last !== undefined && (ranges?.[0]?.[0] !== last + 1n || highest(...ranges[0]) !== 0n))
      return 0n;
    const spare = takeFree(ranges, last === undefined ? highest : () => 0n);
    if (spare !== 0n) this.#keep(table, spare);
    return spare;
  }

  /** Notes an id that came from the counter. */
  counted(table: string, id: bigint): void {
    if (this.#supply === null) return;
    if (this.#supply.unreserved.has(table)) {
      this.#keep(table, id);
      return;
    }
    const shortage = (this.shortages ??= new Map()).get(table);
    if (shortage === undefined) this.shortages.set(table, { count: 1n, from: id });
    else shortage.count++;
  }

  #keep(table: string, id: bigint): void {
    addRange((this.#owner.ids ??= new Map()), table, [id, id]);
  }
}

/** An upper bound of the encoded size. */
export function idBytes(ids: IdRanges | undefined): number {
  let bytes = 0;
  for (const [table, ranges] of ids ?? []) bytes += 12 + 3 * table.length + 18 * ranges.length;
  return bytes;
}

export function writeIdRanges(out: ByteWriter, ids: IdRanges): void {
  out.uint(ids.size);
  for (const [table, ranges] of ids) {
    out.text(table);
    out.uint(ranges.length);
    for (const [first, last] of ranges) {
      writeValue(out, first);
      out.uint(Number(last - first));
    }
  }
}

export function readIdRanges(input: ByteReader): IdRanges {
  const ids: IdRanges = new Map();
  for (let tables = input.uint(); tables > 0; tables--) {
    const table = input.text();
    for (let ranges = input.uint(); ranges > 0; ranges--) {
      const value = readValue(input);
      const isInteger = typeof value === 'bigint' || Number.isSafeInteger(value);
      const first = isInteger ? BigInt(value as bigint | number) : 0n;
      const last = first + BigInt(input.uint());
      if (first < 1n || last > NEXT_MAX) throw malformed('ids of a transaction');
      addRange(ids, table, [first, last]);
    }
  }
  return ids;
}
