/**
 * Checks each page before it enters the writer's cache (decision 0056).
 *
 * SQLite checks a page only in part, and remembers the result while the page is cached. It also follows a damaged offset
 * into the heap behind the page. What it does with a malformed page therefore differs between replicas.
 */
import { PAGE_SIZE } from '../page-store.ts';
import { SQLITE } from './codes.ts';

/** The first 20 bytes of page 1: the format's name, 4,096-byte pages, and a rollback journal. */
const SIGNATURE = 'SQLite format 3\0\x10\x00\x01\x01';
/** Offsets in page 1. */
const HEADER = { reserved: 20, largestRoot: 52, encoding: 56, bytes: 100 } as const;
const UTF8 = 1;
/** The first byte of a b-tree page. */
const KIND = { indexInterior: 2, tableInterior: 5, indexLeaf: 10, tableLeaf: 13 } as const;
/** SQLite skips the page at 1 GiB. */
const LOCK_PAGE = 2 ** 30 / PAGE_SIZE + 1;
/** SQLite's largest `SQLITE_LIMIT_LENGTH`. */
const PAYLOAD_MAX = 2 ** 31;
/** An offset beyond any page. */
const MALFORMED = PAGE_SIZE + 1;
/** Sizes of the serial types that are neither text nor blob. */
const FIXED_BYTES: Uint8Array = /* @__PURE__ */ Uint8Array.of(0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0);

/** The end of the cell or free block at each offset. All zero between two checks. */
let ends: Uint16Array | undefined;

/**
 * Copies of sound pages, direct-mapped by page number and shared by all writers. A transaction's view reads the upper levels of
 * its b-trees again for each statement, and comparing a page is several times faster than checking it.
 */
const soundPages: (Int32Array | undefined)[] = [];
const SOUND_PAGES = 127;

/** Returns true only for a leaf that is sound in a database without reserved bytes. False decides nothing. */
export type LeafFilter = (page: Uint8Array, hasRowids: boolean) => boolean;

let leafFilter: LeafFilter | undefined;

/** Makes this thread try `filter` first. No result changes. */
export function speedUpPageChecks(filter: LeafFilter | undefined): void {
  leafFilter = filter;
}

export class PageChecks {
  /** Bytes of a page without those that the header reserves. */
  #usable: number = PAGE_SIZE;
  #hasPointerMaps = false;
  /** The offset after the last varint. */
  #at = 0;

  /** Returns SQLite's result code for a read of `bytes` at `offset`, from a database of `pages`. */
  check(bytes: Uint8Array, offset: number, pages: number): number {
    if (offset === 0 && bytes.length > HEADER.bytes) {
      if (!this.#readHeader(bytes)) return SQLITE.NOTADB;
      return this.#isSound(bytes, HEADER.bytes) ? SQLITE.OK : SQLITE.CORRUPT;
    }
    // Parts of a page are never cached.
    if (bytes.length !== PAGE_SIZE || !isTreeKind(bytes[0]!)) return SQLITE.OK;
    // Overflow and freelist pages begin with a page number, which in a huge database looks like a kind.
    if (u32(bytes, 0) <= 2 * pages || this.#isPointerMap(offset / PAGE_SIZE + 1)) return SQLITE.OK;
    return this.#isSoundCached(bytes, offset / PAGE_SIZE) ? SQLITE.OK : SQLITE.CORRUPT;
  }

  /** Without reserved bytes, the result depends only on the page. */
  #isSoundCached(page: Uint8Array, position: number): boolean {
    if (this.#usable !== PAGE_SIZE || page.byteOffset % 4 !== 0) return this.#isSound(page, 0);
    const kind = page[0]!;
    if (kind >= KIND.indexLeaf && leafFilter?.(page, kind === KIND.tableLeaf)) return true;
    const words = new Int32Array(page.buffer, page.byteOffset, PAGE_SIZE / 4);
    const known = (soundPages[position % SOUND_PAGES] ??= new Int32Array(PAGE_SIZE / 4));
    let same = 0;
    while (same < words.length && known[same] === words[same]) same++;
    if (same === words.length) return true;
    if (!this.#isSound(page, 0)) return false;
    known.set(words);
    return true;
  }

  /**
   * Zeroes the gap and the free blocks of a sound b-tree page, and returns whether that changed it. SQLite leaves copies of
   * cells there when it balances pages, even with `secure_delete`. Page 1 must have passed `check`.
   */
  zeroUnused(page: Uint8Array, number: number, pages: number): boolean {
    const header = number === 1 ? HEADER.bytes : 0;
    if (number > 1 && (u32(page, 0) <= pages || this.#isPointerMap(number))) return false;
    if (!isTreeKind(page[header]!) || !this.#isSound(page, header)) return false;
    const pointers = header + (page[header]! <= KIND.tableInterior ? 12 : 8);
    let hasChanged = zero(page, pointers + 2 * u16(page, header + 3), u16(page, header + 5));
    for (let block = u16(page, header + 1); block !== 0; block = u16(page, block))
      hasChanged = zero(page, block + 4, block + u16(page, block + 2)) || hasChanged;
    return hasChanged;
  }

  #readHeader(page: Uint8Array): boolean {
    for (let i = 0; i < SIGNATURE.length; i++)
      if (page[i] !== SIGNATURE.charCodeAt(i)) return false;
    this.#usable = PAGE_SIZE - page[HEADER.reserved]!;
    this.#hasPointerMaps = u32(page, HEADER.largestRoot) !== 0;
    return u32(page, HEADER.encoding) <= UTF8;
  }

  #isPointerMap(page: number): boolean {
    const position = page === LOCK_PAGE + 1 ? LOCK_PAGE : page;
    return this.#hasPointerMaps && (position - 2) % (Math.floor(this.#usable / 5) + 1) === 0;
  }

  #isSound(page: Uint8Array, header: number): boolean {
    ends ??= new Uint16Array(PAGE_SIZE);
    if (isTreeKind(page[header]!) && this.#isCovered(page, header, ends)) return true;
    ends.fill(0);
    return false;
  }

  /** Whether cells, free blocks and the declared fragments cover each byte of the content area exactly once. */
  #isCovered(page: Uint8Array, header: number, ends: Uint16Array): boolean {
    const usable = this.#usable;
    const kind = page[header]!;
    const isInterior = kind <= KIND.tableInterior;
    const pointers = header + (isInterior ? 12 : 8);
    const start = u16(page, header + 5);
    let parts = u16(page, header + 3);
    if (pointers + 2 * parts > start || start > usable) return false;
    // Page 1 is always the root of the schema.
    if (isInterior && u32(page, header + 8) < 2) return false;
    const most = kind === KIND.tableLeaf ? usable - 35 : ((((usable - 12) * 64) / 255) | 0) - 23;
    for (let i = 0; i < parts; i++) {
      const cell = u16(page, pointers + 2 * i);
      if (cell < start || cell > usable - 4 || (isInterior && u32(page, cell) < 2)) return false;
      const quick = isInterior ? 0 : endOfPlainCell(page, kind, cell, most);
      const end = quick || this.#endOfCell(page, kind, cell, most);
      if (end > usable) return false;
      ends[cell] = Math.max(end, cell + 4);
    }
    for (let block = u16(page, header + 1), end = start; block !== 0; block = u16(page, block)) {
      if (block < end || block > usable - 4) return false;
      end = block + u16(page, block + 2);
      if (end < block + 4 || end > usable) return false;
      ends[block] = end;
      parts++;
    }
    let fragments = page[header + 7]!;
    for (let at = start; at < usable;) {
      const end = ends[at]!;
      ends[at] = 0;
      if (end === 0) fragments--;
      else parts--;
      at = end || at + 1;
    }
    return parts === 0 && fragments === 0;
  }

  /** `MALFORMED` for a malformed cell. A payload of more than `most` bytes overflows. */
  #endOfCell(page: Uint8Array, kind: number, cell: number, most: number): number {
    this.#at = kind <= KIND.tableInterior ? cell + 4 : cell;
    const payload = this.#varint(page);
    if (kind === KIND.tableInterior) return this.#at;
    if (kind === KIND.tableLeaf) this.#varint(page);
    const record = this.#at;
    const usable = this.#usable;
    let local = payload;
    if (payload > most) {
      const least = ((((usable - 12) * 32) / 255) | 0) - 23;
      local = least + ((payload - least) % (usable - 4));
      if (local > most) local = least;
    }
    if (payload >= PAYLOAD_MAX || record + local > usable) return MALFORMED;
    if (payload > 0 && !this.#fitsRecord(page, local, payload)) return MALFORMED;
    return record + local + (local < payload ? 4 : 0);
  }

  /** Whether the values that the next record declares fit in its payload. Only `local` bytes are in this page. */
  #fitsRecord(page: Uint8Array, local: number, payload: number): boolean {
    const record = this.#at;
    let bytes = this.#varint(page);
    const end = record + Math.min(bytes, local - (local < payload ? 8 : 0));
    while (this.#at < end) {
      const type = this.#varint(page);
      bytes += type < 12 ? FIXED_BYTES[type]! : Math.floor((type - 12) / 2);
    }
    return bytes <= payload;
  }

  /** Rounded beyond 2^53. */
  #varint(page: Uint8Array): number {
    let value = 0;
    for (let i = 0; i < 8; i++) {
      const byte = page[this.#at++] ?? 0;
      value = value * 128 + (byte & 127);
      if (byte < 128) return value;
    }
    return value * 256 + (page[this.#at++] ?? 0);
  }
}

/**
 * The end of a sound leaf cell without overflow, whose sizes take at most two bytes. Returns 0 for any other cell. A large
 * statement checks millions of cells, and these need only small integers in local variables.
 */
function endOfPlainCell(page: Uint8Array, kind: number, cell: number, most: number): number {
  // The payload's size and the rowid take up to 11 bytes.
  if (cell + 11 > page.length) return 0;
  let at = cell;
  let payload = page[at++]!;
  if (payload > 127) {
    if (page[at]! > 127) return 0;
    payload = ((payload & 127) << 7) | page[at++]!;
  }
  if (kind === KIND.tableLeaf) {
    const last = at + 8;
    while (at < last && page[at]! > 127) at++;
    at++;
  }
  const end = at + payload;
  if (payload > most || end >= page.length) return 0;
  let bytes = page[at]!;
  if (bytes > 127 || bytes > payload) return 0;
  const endOfTypes = at + bytes;
  for (at++; at < endOfTypes;) {
    let type = page[at++]!;
    if (type > 127) {
      if (page[at]! > 127) return 0;
      type = ((type & 127) << 7) | page[at++]!;
    }
    bytes += type < 12 ? FIXED_BYTES[type]! : (type - 12) >> 1;
  }
  return bytes <= payload ? end : 0;
}

/** Returns whether a byte changed. */
function zero(page: Uint8Array, from: number, to: number): boolean {
  while (from < to && page[from] === 0) from++;
  page.fill(0, from, to);
  return from < to;
}

function isTreeKind(byte: number): boolean {
  return (
    byte === KIND.tableLeaf ||
    byte === KIND.indexLeaf ||
    byte === KIND.tableInterior ||
    byte === KIND.indexInterior
  );
}

function u16(page: Uint8Array, at: number): number {
  return (page[at]! << 8) | page[at + 1]!;
}

function u32(page: Uint8Array, at: number): number {
  return u16(page, at) * 65_536 + u16(page, at + 2);
}
