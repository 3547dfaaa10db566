/**
 * A volume is the page store of one database, within a store that many databases share. Checkpoints, snapshots and the
 * page cache see only the shared store.
 *
 * A page is overwritten in place unless a fork shares it. Each volume has its own open transaction, in staged versions
 * that enter the shared store at the commit. The epoch of a volume is that of the shared store after its last commit.
 *
 * A volume that is alone has no page table, and passes every call to the store.
 */
import { assert } from '../../../src/util/assert.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import {
  isZeroPage,
  PAGE_SIZE,
  type PageNumber,
  type PageStore,
  type Pin,
  type PinKind,
  readPages,
} from '../../page-store.ts';
import { hashText, pinExpired } from '../pin.ts';
import type { VersionedPageStore } from '../versions.ts';
import {
  CHUNK_PAGES,
  CHUNK_WORDS,
  type Chunk,
  chunkOf,
  EMPTY_CHUNK,
  PAGE_WORDS,
  type PageTable,
  wordOf,
} from './page-table.ts';
import type { SharedPages } from './shared-pages.ts';
import { type Snapshot, VolumeSnapshots } from './snapshots.ts';
import { VolumePin } from './volume-pin.ts';

/** Receives each committed chunk. It is undefined after the end of the volume. */
export type ChunkListener = (number: number, chunk: Chunk | undefined, pageCount: number) => void;

/** A chunk in the open transaction. */
interface Draft {
  readonly chunk: Chunk;
  /** The staged version of each written page, by its position in the chunk. */
  readonly staged: (number | undefined)[];
}

/** Pages that one step of a long operation handles. */
const STEP_PAGES = 4096;

export class Volume implements PageStore, PageTable {
  readonly pageSize: number = PAGE_SIZE;
  readonly openScratch: PageStore['openScratch'];
  epoch: number;
  pageCount: number;
  pendingPageCount: number;
  chunks: Chunk[] = [];
  hasTable = false;
  readonly snapshots: VolumeSnapshots;
  readonly #shared: SharedPages;
  readonly #store: VersionedPageStore;
  readonly #onChunk: ChunkListener;
  #hashLo = 0;
  #hashHi = 0;
  #isOpen = false;
  readonly #drafts = new Map<number, Draft>();
  #beforeCommit: readonly (() => void)[] = [];
  #onCommit: readonly (() => void)[] = [];
  #onWrite: readonly ((page: PageNumber) => void)[] = [];

  /** It covers the whole store until `load` or `buildTable` has finished. */
  constructor(shared: SharedPages, onChunk: ChunkListener) {
    this.#shared = shared;
    this.#store = shared.store;
    this.#onChunk = onChunk;
    this.snapshots = new VolumeSnapshots(shared);
    this.openScratch = shared.store.openScratch;
    this.epoch = shared.store.epoch;
    this.pageCount = this.pendingPageCount = shared.store.pageCount;
  }

  /** Adopts a page table, and shares its pages. No volume may commit between the steps. Throws `CORRUPT`. */
  *load({ chunks, pageCount }: PageTable): Generator<void, void, void> {
    for (const [number, chunk] of chunks.entries()) {
      this.#retain(chunk);
      this.#onChunk(number, chunk, pageCount);
      if (((number + 1) * CHUNK_PAGES) % STEP_PAGES === 0) yield;
    }
    // Snapshots rely on no page being newer than its volume.
    this.epoch = this.#store.epoch;
    this.chunks = [...chunks];
    this.pageCount = this.pendingPageCount = pageCount;
    this.hasTable = true;
  }

  #retain(chunk: Chunk): void {
    for (let at = 0; at < CHUNK_WORDS; at += PAGE_WORDS) {
      const stored = chunk[at]! >>> 0;
      if (stored > this.#store.pageCount)
        throw new QuorliteError('CORRUPT', `a page table refers to the missing page ${stored}`);
      if (stored !== 0) this.#shared.retain(stored);
      this.#hashLo ^= chunk[at + 1]!;
      this.#hashHi ^= chunk[at + 2]!;
    }
  }

  /** Gives a volume that was alone its page table, so that others can join it. No page moves. */
  *buildTable(): Generator<void, void, void> {
    assert(!this.#isOpen, 'a page table is built between transactions');
    const pin = this.#store.pin();
    const chunks: Chunk[] = [];
    for (let page = 1; page <= pin.pageCount; page++) {
      const { lo, hi } = pin.pageHash(page);
      const chunk = (chunks[chunkOf(page)] ??= EMPTY_CHUNK.slice());
      // Only a page of zeros has the hash 0.
      setPage(chunk, page, (lo | hi) === 0 ? 0 : page, lo, hi);
      if (page % STEP_PAGES === 0) yield;
    }
    pin.release();
    yield* this.load({ chunks, pageCount: pin.pageCount });
  }

  /** Truncates the volume in several commits. */
  *shrink(pages: number): Generator<void, void, void> {
    while (this.pageCount > pages) {
      this.truncate(Math.max(pages, this.pageCount - STEP_PAGES));
      this.commit();
      yield;
    }
  }

  get isInTransaction(): boolean {
    return this.#isOpen;
  }

  get slabs(): PageStore['slabs'] {
    return this.#store.slabs;
  }

  get occupiedBytes(): number {
    return this.#store.occupiedBytes;
  }

  get failure(): Error | null {
    return (this.#store as PageStore).failure ?? null;
  }

  hash(): string {
    return this.hasTable ? hashText(this.#hashLo, this.#hashHi) : this.#store.hash();
  }

  read(epoch: number, offset: number, out: Uint8Array): boolean {
    if (!this.hasTable) return this.#store.read(epoch, offset, out);
    if (epoch >= this.epoch)
      return readPages(offset, out, (page) => this.#newest(page, epoch === Infinity));
    const snapshot = this.snapshots.at(epoch);
    // A pin from before the page table belongs to the store.
    if (snapshot === undefined) return this.#store.read(epoch, offset, out);
    return readPages(offset, out, (page) => {
      const slot = this.slotIn(snapshot, page);
      return slot === 0 ? null : this.#store.slots.bytes(slot);
    });
  }

  frameOf(epoch: number, page: PageNumber): number {
    if (!this.hasTable) return this.#store.frameOf(epoch, page);
    const draft = epoch === Infinity ? this.#drafts.get(chunkOf(page)) : undefined;
    const staged = draft?.staged[(page - 1) % CHUNK_PAGES];
    if (staged) return this.#store.slots.frameOf(staged);
    const stored = (draft?.chunk ?? this.#committed(chunkOf(page)))[wordOf(page)]!;
    return stored === 0 ? 0 : this.#store.frameOf(Infinity, stored);
  }

  /** The chunk that has `page` in a snapshot. Throws `SNAPSHOT_TOO_OLD`. */
  chunkIn({ isExpired, replaced }: Snapshot, page: PageNumber): Chunk {
    if (isExpired) throw pinExpired();
    return page < 1 ? EMPTY_CHUNK : (replaced.get(chunkOf(page)) ?? this.#committed(chunkOf(page)));
  }

  /** The slot of `page` in a snapshot, 0 if it is all zero. Throws like `chunkIn`. */
  slotIn(snapshot: Snapshot, page: PageNumber): number {
    const stored = this.chunkIn(snapshot, page)[wordOf(page)];
    return stored ? this.snapshots.slotOf(page, stored, snapshot.epoch) : 0;
  }

  #newest(page: PageNumber, isWriter: boolean): Uint8Array | null {
    const draft = isWriter ? this.#drafts.get(chunkOf(page)) : undefined;
    const staged = draft?.staged[(page - 1) % CHUNK_PAGES];
    if (staged) return this.#store.slots.bytes(staged);
    const stored = (draft?.chunk ?? this.#committed(chunkOf(page)))[wordOf(page)]!;
    return stored === 0 ? null : this.#store.slots.bytes(this.#store.committedSlot(stored));
  }

  #committed(number: number): Chunk {
    return this.chunks[number] ?? EMPTY_CHUNK;
  }

  write(page: PageNumber, bytes: Uint8Array, lo: number, hi: number): void {
    this.#isOpen = true;
    if (!this.hasTable) this.#store.write(page, bytes, lo, hi);
    else if ((lo | hi) === 0 && isZeroPage(bytes)) this.#clear(page);
    else this.#stage(page, bytes, lo, hi);
    if (page > this.pendingPageCount) this.pendingPageCount = page;
    for (const listener of this.#onWrite) listener(page);
  }

  /** Reports each written page, also if its transaction later aborts. Truncations are not reported. */
  onWrite(listener: (page: PageNumber) => void): () => void {
    this.#onWrite = [...this.#onWrite, listener];
    return () => {
      this.#onWrite = this.#onWrite.filter((other) => other !== listener);
    };
  }

  #stage(page: PageNumber, bytes: Uint8Array, lo: number, hi: number): void {
    const { chunk, staged } = this.#clear(page);
    const old = this.#committed(chunkOf(page))[wordOf(page)]!;
    const stored = old === 0 || this.#shared.isShared(old) ? this.#shared.allocate() : old;
    setPage(chunk, page, stored, lo, hi);
    // A hash covers the page's number, and the store verifies pages under its own numbers.
    const hash = stored === page ? { lo, hi } : this.#shared.hash(stored, bytes);
    staged[(page - 1) % CHUNK_PAGES] = this.#store.stage(stored, bytes, hash);
  }

  /** Makes a page all zero in the open transaction. */
  #clear(page: PageNumber): Draft {
    const draft = this.#draft(chunkOf(page));
    this.#unstage(chunkOf(page), draft, (page - 1) % CHUNK_PAGES);
    setPage(draft.chunk, page, 0, 0, 0);
    return draft;
  }

  #draft(number: number): Draft {
    let draft = this.#drafts.get(number);
    if (draft === undefined) {
      draft = { chunk: this.#committed(number).slice(), staged: [] };
      this.#drafts.set(number, draft);
    }
    return draft;
  }

  #unstage(number: number, { chunk, staged }: Draft, position: number): void {
    const at = position * PAGE_WORDS;
    if (chunk[at] !== 0 && chunk[at] !== this.#committed(number)[at])
      this.#shared.release(chunk[at]!);
    if (staged[position]) this.#store.unstage(staged[position]);
    staged[position] = undefined;
  }

  truncate(pages: number): void {
    this.#isOpen = true;
    if (!this.hasTable) this.#store.truncate(pages);
    else for (let page = this.pendingPageCount; page > pages; page--) this.#clear(page);
    this.pendingPageCount = pages;
  }

  commit(): void {
    if (!this.#isOpen) return;
    for (const listener of this.#beforeCommit) listener();
    if (this.hasTable) this.#commitDrafts();
    else this.#store.commit();
    this.#isOpen = false;
    this.epoch = this.#store.epoch;
    this.pageCount = this.pendingPageCount;
    for (const listener of this.#onCommit) listener();
  }

  #commitDrafts(): void {
    const count = Math.ceil(this.pendingPageCount / CHUNK_PAGES);
    // The listener learns the page count from the last chunk, and needs every chunk before it.
    if (this.pendingPageCount !== this.pageCount)
      for (
        let number = Math.max(0, Math.min(count, this.chunks.length) - 1);
        number < count;
        number++
      )
        this.#draft(number);
    for (const [number, draft] of this.#drafts) {
      const old = this.#committed(number);
      this.snapshots.preserveChunk(number, old);
      this.#publish(number, draft, old);
      this.chunks[number] = draft.chunk;
      this.#onChunk(number, number < count ? draft.chunk : undefined, this.pendingPageCount);
    }
    this.chunks.length = count;
    this.#drafts.clear();
    this.#shared.commit();
  }

  #publish(number: number, { chunk, staged }: Draft, old: Chunk): void {
    for (let position = 0; position < staged.length; position++) {
      const at = position * PAGE_WORDS;
      const version = staged[position];
      if (old[at] !== 0 && (version || old[at] !== chunk[at]))
        this.snapshots.preservePage(number * CHUNK_PAGES + position + 1, old[at]!, this.epoch);
      if (version) this.#store.install(chunk[at]!, version);
      if (old[at] !== 0 && old[at] !== chunk[at]) this.#shared.erase(old[at]!);
      this.#hashLo ^= old[at + 1]! ^ chunk[at + 1]!;
      this.#hashHi ^= old[at + 2]! ^ chunk[at + 2]!;
    }
  }

  abort(): void {
    if (!this.hasTable) this.#store.abort();
    for (const [number, draft] of this.#drafts)
      for (let position = 0; position < draft.staged.length; position++)
        this.#unstage(number, draft, position);
    if (this.#drafts.size > 0) this.#drafts.clear();
    this.#isOpen = false;
    this.pendingPageCount = this.pageCount;
  }

  pin(kind: PinKind = 'firm'): Pin {
    return this.hasTable ? new VolumePin(this, this.#store.slots, kind) : this.#store.pin(kind);
  }

  expirePins(maxBytes: number): void {
    this.#shared.expirePins(maxBytes);
  }

  onBeforeCommit(listener: () => void): () => void {
    this.#beforeCommit = [...this.#beforeCommit, listener];
    return () => {
      this.#beforeCommit = this.#beforeCommit.filter((other) => other !== listener);
    };
  }

  onCommit(listener: () => void): () => void {
    this.#onCommit = [...this.#onCommit, listener];
    return () => {
      this.#onCommit = this.#onCommit.filter((other) => other !== listener);
    };
  }

  /** The shared store stays open. */
  close(): void {
    this.abort();
    this.#beforeCommit = [];
    this.#onCommit = [];
  }
}

function setPage(chunk: Chunk, page: PageNumber, stored: PageNumber, lo: number, hi: number): void {
  const at = wordOf(page);
  chunk[at] = stored;
  chunk[at + 1] = lo;
  chunk[at + 2] = hi;
}
