/** The database file of a local connection: a snapshot of the cluster's pages, under the pages that the connection has written. */
import { PAGE_SIZE, type PageStore, readPages } from '../page-store.ts';

export interface BasePages {
  readonly pageCount: number;
  page(page: number): Uint8Array | null;
}

const EMPTY: BasePages = { pageCount: 0, page: () => null };
/** Offsets in the database header. */
const WRITE_VERSION = 18;
const CHANGE_COUNTER = 24;
const SCHEMA_COOKIE = 40;
/** SQLite does not write to a file with a write version that it does not know. */
const UNKNOWN_VERSION = 3;

type WriterStore = Pick<
  PageStore,
  'pageSize' | 'pendingPageCount' | 'read' | 'write' | 'truncate' | 'commit' | 'abort'
>;

export class LocalPages implements WriterStore {
  readonly pageSize: number = PAGE_SIZE;
  pendingPageCount = 0;
  /** Set when the snapshot could not be read. SQLite got zeros instead, so whatever it computed is void. */
  failure: unknown = null;
  readonly #isReadOnly: boolean;
  readonly #written = new Map<number, Uint8Array>();
  #base = EMPTY;
  /** The change counter that SQLite sees. A new value empties its page cache. Its own commits write 1. */
  #version = 1;
  /** The start of page 1. SQLite reads it in each transaction. */
  #header: Uint8Array | null = null;

  constructor(isReadOnly: boolean) {
    this.#isReadOnly = isReadOnly;
  }

  /** Discards the written pages, and returns whether anything changed. The connection must have no open transaction or cursor. */
  use(base: BasePages): boolean {
    if (base === this.#base && this.#written.size === 0 && this.failure === null) return false;
    this.#base = base;
    this.#written.clear();
    this.#header = this.failure = null;
    // Only a header can tell SQLite that the file is read-only.
    this.pendingPageCount = Math.max(base.pageCount, Number(this.#isReadOnly));
    this.#version = (this.#version % 0x7fffffff) + 1;
    if (this.#version === 1) this.#version++;
    return true;
  }

  /** Changes with the schema. */
  get schemaCookie(): number {
    return new DataView(this.#readHeader().buffer).getInt32(SCHEMA_COOKIE);
  }

  read(_epoch: number, offset: number, out: Uint8Array): boolean {
    if (offset === CHANGE_COUNTER && out.length === 16) {
      const header = this.#readHeader();
      for (let at = 0; at < 16; at++) out[at] = header[CHANGE_COUNTER + at]!;
      return true;
    }
    readPages(offset, out, this.#page);
    if (offset === 0) this.#patchHeader(out);
    return true;
  }

  #readHeader(): Uint8Array {
    if (this.#header === null) this.read(0, 0, (this.#header = new Uint8Array(100)));
    return this.#header;
  }

  #patchHeader(header: Uint8Array): void {
    if (this.#written.has(1) || this.pendingPageCount === 0) return;
    if (this.#base.pageCount === 0) header.set(emptyFirstPage().subarray(0, header.length));
    new DataView(header.buffer, header.byteOffset).setInt32(CHANGE_COUNTER, this.#version);
    if (this.#isReadOnly) header[WRITE_VERSION] = UNKNOWN_VERSION;
  }

  readonly #page = (page: number): Uint8Array | null => {
    try {
      return (
        this.#written.get(page) ?? (page > this.#base.pageCount ? null : this.#base.page(page))
      );
    } catch (error) {
      // An exception would end the instance.
      this.failure ??= error;
      return null;
    }
  };

  write(page: number, bytes: Uint8Array): void {
    this.#written.set(page, bytes.slice());
    if (page === 1) this.#header = null;
    if (page > this.pendingPageCount) this.pendingPageCount = page;
  }

  truncate(pages: number): void {
    this.pendingPageCount = pages;
  }

  commit(): void {}

  abort(): void {}
}

/** The header of a database of one page, and its schema table without rows. */
function emptyFirstPage(): Uint8Array {
  const page = new Uint8Array(PAGE_SIZE);
  page.set(new TextEncoder().encode('SQLite format 3'));
  page.set([PAGE_SIZE >> 8, 0, 1, 1, 0, 64, 32, 32], 16);
  page.set([13, 0, 0, 0, 0, PAGE_SIZE >> 8], 100);
  return page;
}
