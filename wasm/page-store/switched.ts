/** Lets one writer work on one set of scratch pages after the other, and bounds what it writes there. */
import { PAGE_SIZE, type PageNumber, PageStoreFull } from '../page-store.ts';
import { type BasePages, ScratchPages } from './scratch.ts';

/** What SQLite reads at the start of a transaction, unless it locks exclusively, to see whether its cache still holds. */
const VERSION = { offset: 24, bytes: 16 } as const;

const NO_PAGES: BasePages = {
  epoch: 0,
  pageCount: 0,
  page: () => null,
  release() {},
};

/** See the file's comment. It has no pages of its own. */
export class SwitchedPages extends ScratchPages {
  /** May be exchanged between two transactions. */
  target: ScratchPages;
  readonly #maxBytes: number;

  constructor(target: ScratchPages, maxBytes: number) {
    super(NO_PAGES);
    this.target = target;
    this.#maxBytes = maxBytes;
  }

  override get pendingPageCount(): number {
    return this.target.pendingPageCount;
  }

  override read(epoch: number, offset: number, out: Uint8Array): boolean {
    if (offset !== VERSION.offset || out.length !== VERSION.bytes)
      return this.target.read(epoch, offset, out);
    // No database has this version.
    out.fill(0xff);
    return true;
  }

  override write(page: PageNumber, bytes: Uint8Array): void {
    if (this.target.bytesHeld + PAGE_SIZE > this.#maxBytes)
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
