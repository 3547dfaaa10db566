/**
 * A disposable page store: writes stay in an overlay, and other pages are read from a pin of
 * another store. A large overlay moves to that store's scratch space, if it has any.
 */
import {
  PAGE_SIZE,
  type PageNumber,
  type PageStore,
  type Pin,
  readPages,
  type ScratchSpace,
} from '../page-store.ts';

/** Pages of the overlay that stay in the JavaScript heap. */
const HEAP_PAGES = 256;

/** Freed page buffers, shared by all overlays. Allocating one costs more than the write that fills it completely. */
const spare: Uint8Array[] = [];

/** The changes of one or more transactions. */
interface Layer {
  /** A page's bytes, or its slot in the scratch space. */
  readonly written: Map<PageNumber, Uint8Array | number>;
  pageCount: number;
  /** The pages below this layer were truncated beyond this count. */
  kept: number;
}

export type BasePages = Pick<
  Pin,
  | 'epoch'
  | 'pageCount'
  | 'page'
  | 'frameOf'
  | 'slabs'
  | 'openScratch'
  | 'isExpired'
  | 'exceeds'
  | 'release'
>;

/** For one writer and no readers. `close` releases the pin. */
export class ScratchPages implements PageStore {
  readonly pageSize: number = PAGE_SIZE;
  readonly openScratch: PageStore['openScratch'];
  epoch: number;
  readonly #pin: BasePages;
  readonly #committed: Layer;
  #open: Layer | null = null;
  #space: ScratchSpace | undefined;

  constructor(pin: BasePages) {
    const { epoch, pageCount } = pin;
    this.epoch = epoch;
    this.openScratch = pin.openScratch;
    this.#pin = pin;
    this.#committed = { written: new Map(), pageCount, kept: pageCount };
  }

  get pageCount(): number {
    return this.#committed.pageCount;
  }

  get pendingPageCount(): number {
    return (this.#open ?? this.#committed).pageCount;
  }

  get slabs(): PageStore['slabs'] {
    return this.#pin.slabs;
  }

  get occupiedBytes(): number {
    return (this.#committed.written.size + (this.#open?.written.size ?? 0)) * PAGE_SIZE;
  }

  /** As in its pin. */
  get isExpired(): boolean {
    return this.#pin.isExpired === true;
  }

  /** As in its pin. */
  exceeds(maxBytes: number): boolean {
    return this.#pin.exceeds?.(maxBytes) === true;
  }

  /** Scratch pages are never compared. */
  hash(): string {
    return '';
  }

  /** Any finite `epoch` means the newest commit. */
  read(epoch: number, offset: number, out: Uint8Array): boolean {
    const layer = (epoch === Infinity && this.#open) || this.#committed;
    return readPages(offset, out, (page) => this.#page(layer, page));
  }

  /** Only the pages of the pin are in frames. */
  frameOf(epoch: number, page: PageNumber): number {
    const isHidden = ({ written, kept }: Layer): boolean => written.has(page) || page > kept;
    const open = epoch === Infinity ? this.#open : null;
    if (isHidden(this.#committed) || (open !== null && isHidden(open))) return 0;
    return this.#pin.frameOf?.(page) ?? 0;
  }

  #page(layer: Layer, page: PageNumber): Uint8Array | null {
    const written = layer.written.get(page);
    if (written !== undefined)
      return typeof written === 'number' ? this.#space!.bytes(written) : written;
    if (page > layer.kept) return null;
    return layer === this.#committed
      ? this.#pin.page(page, true)
      : this.#page(this.#committed, page);
  }

  #begun(): Layer {
    const { pageCount } = this.#committed;
    return (this.#open ??= { written: new Map(), pageCount, kept: pageCount });
  }

  write(page: PageNumber, bytes: Uint8Array): void {
    const layer = this.#begun();
    const held = layer.written.get(page) ?? this.#allocate();
    layer.written.set(page, held);
    (typeof held === 'number' ? this.#space!.room(held) : held).set(bytes);
    layer.pageCount = Math.max(layer.pageCount, page);
  }

  #allocate(): Uint8Array | number {
    if (this.occupiedBytes >= HEAP_PAGES * PAGE_SIZE) this.#space ??= this.openScratch?.();
    return this.#space?.take() ?? spare.pop() ?? new Uint8Array(PAGE_SIZE);
  }

  #free(held: Uint8Array | number | undefined): void {
    if (typeof held === 'number') this.#space!.free(held);
    else if (held !== undefined && spare.length < HEAP_PAGES) spare.push(held);
  }

  truncate(pages: number): void {
    this.#truncate(this.#begun(), pages);
  }

  #truncate(layer: Layer, pages: number): void {
    if (pages < layer.pageCount) {
      for (const [page, held] of layer.written) {
        if (page <= pages) continue;
        layer.written.delete(page);
        this.#free(held);
      }
    }
    layer.kept = Math.min(layer.kept, pages);
    layer.pageCount = pages;
  }

  commit(): void {
    const open = this.#open;
    if (open === null) return;
    const committed = this.#committed;
    this.#truncate(committed, open.kept);
    for (const [page, held] of open.written) {
      this.#free(committed.written.get(page));
      committed.written.set(page, held);
    }
    committed.pageCount = open.pageCount;
    this.#open = null;
    this.epoch++;
  }

  abort(): void {
    if (this.#open !== null) this.#truncate(this.#open, 0);
    this.#open = null;
  }

  /** Drops all writes, committed or not. */
  discard(): void {
    this.abort();
    this.#truncate(this.#committed, 0);
    this.#committed.pageCount = this.#committed.kept = this.#pin.pageCount;
  }

  pin(): Pin {
    throw new Error('a scratch page store cannot be pinned');
  }

  onBeforeCommit(): () => void {
    return () => {};
  }

  onCommit(): () => void {
    return () => {};
  }

  close(): void {
    this.discard();
    this.#space?.release();
    this.#space = undefined;
    this.#pin.release();
  }
}
