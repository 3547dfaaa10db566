/**
 * Traverses the b-trees of a SQLite file in order and detects corruption: pages of the wrong type
 * or used twice, cells that overlap or exceed their page, unordered rowids and broken overflow
 * chains.
 */
import { QuorliteError } from '../../../../util/error.ts';
import { damaged, HEADER_BYTES, type Pages } from './pages.ts';
import { Varints, viewOf } from './varints.ts';

/** Page types in the first byte, and the flag for leaves. */
const INDEX = 2;
const TABLE = 5;
const LEAF = 8;
/** As in SQLite. */
const DEPTH_MAX = 20;
const RECORD_BYTES_MAX = 2 ** 31 - 1;
/** No cluster setting allows a larger row. */
const ROW_BYTES_MAX = 64 * 1024 * 1024;

/** The record of a row, in `bytes[start, end)`. */
export interface Cell {
  /** Null in a table WITHOUT ROWID. */
  readonly rowid: number | bigint | null;
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** A cell as stored in its page, holding the start of a record of `size` bytes. */
interface LocalCell extends Cell {
  readonly size: number;
  readonly child: number;
}

type PageReader = Pick<Pages, 'name' | 'count' | 'usable' | 'read'>;

/** Each tree may be traversed only once. */
export class Btrees {
  readonly #pages: PageReader;
  /** Bitmap of visited pages. */
  readonly #seen: Uint8Array;
  readonly #rowBytesMax: number;
  /** The type and name of the current tree. */
  #owner = '';
  #leafDepth = -1;
  #kind = 0;
  #lastRowid: number | bigint = -Infinity;

  constructor(pages: PageReader, rowBytesMax: number = ROW_BYTES_MAX) {
    this.#rowBytesMax = rowBytesMax;
    this.#pages = pages;
    this.#seen = new Uint8Array((pages.count >>> 3) + 1);
  }

  /** Yields the records of a table or index in batches. Throws `BAD_REQUEST`. */
  rows(name: string, root: number, type: string = 'table'): AsyncGenerator<Cell[]> {
    this.#owner = `${type} ${name}`;
    this.#leafDepth = -1;
    this.#lastRowid = -Infinity;
    return this.#walk(root, 0);
  }

  /** Records that `owner` uses a page. Throws `BAD_REQUEST` if it is already in use. */
  claim(page: number, owner: string): void {
    if (this.isClaimed(page))
      throw damaged(this.#pages.name, `page ${page} of ${owner} is used twice`);
    this.#seen[page >>> 3]! |= 1 << (page & 7);
  }

  isClaimed(page: number): boolean {
    return (this.#seen[page >>> 3]! & (1 << (page & 7))) !== 0;
  }

  async *#walk(page: number, depth: number): AsyncGenerator<Cell[]> {
    const bytes = await this.#visit(page);
    const head = page === 1 ? HEADER_BYTES : 0;
    const kind = bytes[head]! & ~LEAF;
    if (depth === 0) this.#kind = kind === INDEX ? INDEX : TABLE;
    if (kind !== this.#kind || depth > DEPTH_MAX) throw this.#damaged(page, 'has the wrong type');
    const isLeaf = bytes[head] !== kind;
    const cells = this.#cells(page, bytes, head, isLeaf);
    if (depth > 0 && cells.length === 0) throw this.#damaged(page, 'is empty');
    if (isLeaf && this.#leafDepth < 0) this.#leafDepth = depth;
    if (isLeaf && this.#leafDepth !== depth) throw this.#damaged(page, 'is at the wrong depth');
    if (isLeaf && cells.every(({ start, end, size }) => end - start === size)) {
      yield cells;
      return;
    }
    for (const cell of cells) {
      if (!isLeaf) yield* this.#walk(cell.child, depth + 1);
      if (isLeaf || kind === INDEX) yield [await this.#withOverflow(cell)];
      else this.#checkDivider(page, cell);
    }
    if (!isLeaf) yield* this.#walk(viewOf(bytes).getUint32(head + 8), depth + 1);
  }

  async #visit(page: number): Promise<Uint8Array> {
    const bytes = await this.#pages.read(page);
    this.claim(page, this.#owner);
    return bytes;
  }

  #cells(page: number, bytes: Uint8Array, head: number, isLeaf: boolean): LocalCell[] {
    const { usable } = this.#pages;
    const view = viewOf(bytes);
    const pointers = head + (isLeaf ? 8 : 12);
    const count = view.getUint16(head + 3);
    const content = view.getUint16(head + 5) || 65_536;
    if (pointers + 2 * count > content || content > usable)
      throw this.#damaged(page, 'has an invalid header');
    const input = new Varints(bytes, 0);
    const cells: LocalCell[] = [];
    let filled = content + freeBytes(view, head);
    for (let i = 0; i < count; i++) {
      const at = view.getUint16(pointers + 2 * i);
      input.at = at;
      if (at >= content && at + 4 <= usable) cells.push(this.#cell(input, view, isLeaf));
      if (input.at === at || input.at > usable)
        throw this.#damaged(page, 'has a cell that is out of bounds');
      filled += Math.max(4, input.at - at);
    }
    if (filled !== usable) throw this.#damaged(page, 'has overlapping or missing cells');
    if (isLeaf && this.#kind === TABLE) this.#checkOrder(page, cells);
    return cells;
  }

  /** Leaves `input` positioned after the cell. */
  #cell(input: Varints, view: DataView, isLeaf: boolean): LocalCell {
    const isTable = this.#kind === TABLE;
    const child = isLeaf ? 0 : view.getUint32(input.at);
    if (!isLeaf) input.at += 4;
    const size = isLeaf || !isTable ? input.size() : 0;
    const rowid = isTable ? input.integer() : null;
    const start = input.at;
    const end = start + localBytes(size, this.#pages.usable, isTable);
    input.at = end - start < size ? end + 4 : end;
    return { rowid, bytes: input.bytes, start, end, size, child };
  }

  #checkOrder(page: number, cells: readonly Cell[]): void {
    for (const { rowid } of cells) {
      if (rowid! <= this.#lastRowid) throw this.#damaged(page, `has rowid ${rowid} out of order`);
      this.#lastRowid = rowid!;
    }
  }

  /** A search by rowid would miss a row on the wrong side of an interior cell. */
  #checkDivider(page: number, { rowid }: Cell): void {
    if (rowid! < this.#lastRowid) throw this.#damaged(page, `has rowid ${rowid} out of order`);
    this.#lastRowid = rowid!;
  }

  /** Reads the complete record, including overflow pages. */
  async #withOverflow(cell: LocalCell): Promise<Cell> {
    const { rowid, start, end, size } = cell;
    if (end - start === size) return cell;
    const { name, usable, count } = this.#pages;
    if (size > Math.min(count * usable, RECORD_BYTES_MAX))
      throw damaged(name, `${this.#owner} has a record with an impossible size`);
    if (size > this.#rowBytesMax) {
      throw new QuorliteError(
        'ENTRY_TOO_LARGE',
        `${name}: ${this.#owner} has a row of ${size} bytes, but the maximum in any cluster is ${ROW_BYTES_MAX}`,
        {
          hint: 'split the row, or exclude the table with `skip`',
        },
      );
    }
    const bytes = new Uint8Array(size);
    bytes.set(cell.bytes.subarray(start, end));
    let next = viewOf(cell.bytes).getUint32(end);
    for (let at = end - start; at < size; at += usable - 4) {
      const page = await this.#visit(next);
      bytes.set(page.subarray(4, Math.min(usable, 4 + size - at)), at);
      next = viewOf(page).getUint32(0);
    }
    if (next !== 0) throw this.#damaged(next, 'is linked after the end of a row');
    return { rowid, bytes, start: 0, end: size };
  }

  #damaged(page: number, what: string): QuorliteError {
    return damaged(this.#pages.name, `page ${page} of ${this.#owner} ${what}`);
  }
}

/** Size of the part of a record that is stored in its cell, as the file format specifies. */
function localBytes(size: number, usable: number, isTable: boolean): number {
  const maxLocal = isTable ? usable - 35 : Math.floor(((usable - 12) * 64) / 255) - 23;
  if (size <= maxLocal) return size;
  const minLocal = Math.floor(((usable - 12) * 32) / 255) - 23;
  const rest = minLocal + ((size - minLocal) % (usable - 4));
  return rest <= maxLocal ? rest : minLocal;
}

/** Free bytes between the cells of a page; NaN if the freeblock list is corrupt. */
function freeBytes(page: DataView, head: number): number {
  let free = page.getUint8(head + 7);
  for (
    let before = 0, at = page.getUint16(head + 1);
    at !== 0;
    before = at, at = page.getUint16(at)
  ) {
    if (at <= before || at + 4 > page.byteLength) return Number.NaN;
    free += page.getUint16(at + 2);
  }
  return free;
}
