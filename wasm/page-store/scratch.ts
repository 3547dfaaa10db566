/**
 * A disposable page store: writes stay in an overlay, and other pages are read from a pin of
 * another store.
 */
import { PAGE_SIZE, type PageNumber, type PageStore, type Pin } from '../page-store.ts';

interface Version {
  readonly written: Map<PageNumber, Uint8Array>;
  pageCount: number;
  /** The pin's pages beyond this count were truncated. */
  kept: number;
}

export type BasePages = Pick<Pin, 'epoch' | 'pageCount' | 'page' | 'release'>;

/** For one writer and no readers. `close` releases the pin. */
export class ScratchPages implements PageStore {
  readonly pageSize: number = PAGE_SIZE;
  epoch: number;
  readonly #pin: BasePages;
  #committed: Version;
  #open: Version | null = null;

  constructor(pin: BasePages) {
    const { epoch, pageCount } = pin;
    this.epoch = epoch;
    this.#pin = pin;
    this.#committed = { written: new Map(), pageCount, kept: pageCount };
  }

  get pageCount(): number {
    return this.#committed.pageCount;
  }

  get pendingPageCount(): number {
    return (this.#open ?? this.#committed).pageCount;
  }

  get bytesHeld(): number {
    return (this.#open ?? this.#committed).written.size * PAGE_SIZE;
  }

  /** Scratch pages are never compared. */
  hash(): string {
    return '';
  }

  read(_epoch: number, offset: number, out: Uint8Array): boolean {
    let complete = true;
    for (let done = 0; done < out.length; ) {
      const start = (offset + done) % PAGE_SIZE;
      const part = out.subarray(done, done + PAGE_SIZE - start);
      const bytes = this.#page((offset + done - start) / PAGE_SIZE + 1);
      if (bytes === null) part.fill(0);
      else part.set(bytes.subarray(start, start + part.length));
      complete = complete && bytes !== null;
      done += part.length;
    }
    return complete;
  }

  #page(page: PageNumber): Uint8Array | null {
    const { written, pageCount, kept } = this.#open ?? this.#committed;
    if (page > pageCount) return null;
    return written.get(page) ?? (page <= kept ? this.#pin.page(page) : null);
  }

  #begun(): Version {
    const { written, pageCount, kept } = this.#committed;
    return (this.#open ??= { written: new Map(written), pageCount, kept });
  }

  write(page: PageNumber, bytes: Uint8Array): void {
    const version = this.#begun();
    version.written.set(page, bytes.slice());
    version.pageCount = Math.max(version.pageCount, page);
  }

  truncate(pages: number): void {
    const version = this.#begun();
    for (const page of version.written.keys()) if (page > pages) version.written.delete(page);
    version.kept = Math.min(version.kept, pages);
    version.pageCount = pages;
  }

  commit(): void {
    if (this.#open === null) return;
    this.#committed = this.#open;
    this.#open = null;
    this.epoch++;
  }

  abort(): void {
    this.#open = null;
  }

  pin(): Pin {
    throw new Error('pages that are thrown away are kept for nobody');
  }

  onBeforeCommit(): () => void {
    return () => {};
  }

  onCommit(): () => void {
    return () => {};
  }

  close(): void {
    this.#pin.release();
  }
}
