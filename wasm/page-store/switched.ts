/**
 * A page store that forwards to exchangeable scratch pages, so that one writer can serve many
 * transactions. It also limits how much each may write.
 */
import { PAGE_SIZE, type PageNumber, PageStoreFull, readsVersion } from '../page-store.ts';
import { type BasePages, ScratchPages } from './scratch.ts';

const NO_PAGES: BasePages = {
  epoch: 0,
  pageCount: 0,
  page: () => null,
  release() {},
};

export class SwitchedPages extends ScratchPages {
  /** May be replaced between transactions. */
  target: ScratchPages;
  readonly #maxBytes: number;

  constructor(target: ScratchPages, maxBytes: number) {
    super({ ...NO_PAGES, openScratch: target.openScratch && (() => this.target.openScratch!()) });
    this.target = target;
    this.#maxBytes = maxBytes;
  }

  override get pageCount(): number {
    return this.target.pageCount;
  }

  override get pendingPageCount(): number {
    return this.target.pendingPageCount;
  }

  override read(epoch: number, offset: number, out: Uint8Array): boolean {
    if (!readsVersion(offset, out)) return this.target.read(epoch, offset, out);
    // No database has this version, so SQLite always discards its cache.
    out.fill(0xff);
    return true;
  }

  override write(page: PageNumber, bytes: Uint8Array): void {
    if (this.target.occupiedBytes + PAGE_SIZE > this.#maxBytes)
      throw new PageStoreFull(`it changes more than ${this.#maxBytes} bytes of pages`);
    this.target.write(page, bytes);
  }

  override truncate(pages: number): void {
    this.target.truncate(pages);
  }

  override commit(): void {
    this.target.commit();
  }

  override abort(): void {
    this.target.abort();
  }
}
