/**
 * The slot table of the cached store. A slot's bytes are in a cache frame, in the backing, or in a
 * checkpoint file. A slot that is only in its frame is dirty, and is written to the backing before
 * eviction. Committed versions never change, so any other frame can be evicted at any time.
 *
 * Every page read from disk is verified against its recorded hash, so a lost write causes an error
 * instead of wrong data. Slots of temporary data are hashed when they are written to the backing.
 */
import { assert } from '../../../src/util/assert.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { hasWeakRefs } from '../../../src/util/weak-ref.ts';
import {
  PAGE_SIZE,
  type PageBacking,
  type PageHasher,
  type PageNumber,
  type ScratchSpace,
} from '../../page-store.ts';
import type { Slabs } from '../slabs.ts';
import { grown, SlotTable } from '../slots.ts';
import { createFrames, type FrameOwner, type Frames } from './frames.ts';
import { ImageFiles } from './image-files.ts';
import { Places } from './place-allocator.ts';

export interface CachedSlotsOptions {
  /** Limit on all pages, in memory or on disk. */
  readonly maxBytes: number;
  readonly cacheBytes: number;
  /** A cache that other stores use too. It replaces `cacheBytes`. */
  readonly shared?: Frames | undefined;
  readonly backing: PageBacking;
  /** Without it, pages read from disk are not verified. */
  readonly hash?: PageHasher | undefined;
}

/** The page number of slots that hold temporary data. */
const TEMPORARY = 0;

/** Maximum dirty frames per write to the backing, and frames scanned to find them. */
const BATCH_PAGES = 64;
const BATCH_SCAN = 256;
/**
 * Once this part of a shared cache is dirty, a store with `DIRTY_OWN` dirty frames writes some out
 * before it adds another. The rest of the cache thus remains available to the other stores.
 */
const DIRTY_SHARE = 0.75;
const DIRTY_OWN = 16;

/** Frees the shared frames of stores that were never closed. */
let abandoned: FinalizationRegistry<{ frames: Frames; owner: FrameOwner }> | undefined;

/** Where a slot's bytes are stored besides its frame. Higher values are file numbers. */
const NOWHERE = 0;
const SCRATCH = 1;
const ZERO = 2;
const FIRST_FILE = 3;

export class CachedSlots extends SlotTable {
  failure: QuorliteError | null = null;
  /** The files that `place` can point a slot into. */
  readonly files: ImageFiles = new ImageFiles(FIRST_FILE);
  readonly slabs: Slabs;
  readonly #backing: PageBacking;
  readonly #hash: PageHasher | undefined;
  readonly #frames: Frames;
  readonly #places: Places = new Places();

  readonly #owner: FrameOwner = { frameOf: new Int32Array(this.epoch.length), dirty: 0 };
  /** The dirty frames of all stores from which this one writes out its own. */
  readonly #dirtyMax: number;
  /** Slot → its page, its file, and its place there. */
  #page: Int32Array = new Int32Array(this.epoch.length);
  #file = new Uint16Array(this.epoch.length);
  #place: Int32Array = new Int32Array(this.epoch.length);
  readonly #zero = new Uint8Array(PAGE_SIZE);
  readonly #peekBuffer = new Uint8Array(PAGE_SIZE);
  readonly #batchPlaces = new Int32Array(BATCH_PAGES);
  readonly #batchPages: Uint8Array[] = [];
  readonly #batchSlots: number[] = [];
  #closed = false;
  #reads = 0;
  #spills = 0;

  constructor(options: CachedSlotsOptions) {
    super(options.maxBytes);
    this.#backing = options.backing;
    this.#hash = options.hash;
    const { shared } = options;
    this.#frames = shared ?? createFrames(options.cacheBytes);
    this.slabs = this.#frames.slabs;
    this.#dirtyMax = shared ? DIRTY_SHARE * shared.budget : Infinity;
    if (shared === undefined || !hasWeakRefs()) return;
    abandoned ??= new FinalizationRegistry(({ frames, owner }) => frames.giveAll(owner));
    abandoned.register(this, { frames: shared, owner: this.#owner });
  }

  override allocate(page: PageNumber, ignoresLimit?: boolean): number {
    const slot = super.allocate(page, ignoresLimit);
    this.#page[slot] = page;
    return slot;
  }

  /** Slots for temporary data, which share the cache and the backing with the pages. */
  scratch(release: () => void): ScratchSpace {
    return {
      take: () => this.allocate(TEMPORARY),
      bytes: (slot) => this.bytes(slot),
      room: (slot) => this.room(slot),
      free: (slot) => this.free(slot),
      release,
    };
  }

  override free(slot: number): void {
    const frame = this.#owner.frameOf[slot]!;
    if (frame !== 0) this.#frames.give(frame);
    this.#freeStorage(slot);
    super.free(slot);
  }

  frameOf(slot: number): number {
    return this.#owner.frameOf[slot]!;
  }

  bytes(slot: number): Uint8Array {
    const frame = this.#owner.frameOf[slot]!;
    if (frame === 0) return this.#load(slot);
    const frames = this.#frames;
    frames.used[frame] = 1;
    return frames.view(frame);
  }

  peek(slot: number): Uint8Array {
    const frame = this.#owner.frameOf[slot]!;
    if (frame !== 0) return this.#frames.view(frame);
    if (this.#file[slot] === ZERO) return this.#zero;
    this.#fetch(slot, this.#peekBuffer);
    return this.#peekBuffer;
  }

  room(slot: number): Uint8Array {
    const frames = this.#frames;
    if (frames.dirty >= this.#dirtyMax && this.#owner.dirty >= DIRTY_OWN)
      this.#spill(frames.after(frames.hand), frames.count);
    this.#freeStorage(slot);
    const frame =
      this.#owner.frameOf[slot]! || frames.assign(this.#owner, slot) || this.#evictFor(slot);
    frames.used[frame] = 1;
    frames.setDirty(frame, 1);
    this.slabs.revoke(frame);
    return frames.view(frame);
  }

  zero(slot: number): void {
    this.#freeStorage(slot);
    this.#file[slot] = ZERO;
    const frame = this.#owner.frameOf[slot]!;
    if (frame !== 0) this.#frames.give(frame);
  }

  /** Points a slot at image `image` of file `number`. An image of -1 means all zero. */
  place(slot: number, number: number, image: number): void {
    this.#freeStorage(slot);
    this.#file[slot] = image < 0 ? ZERO : number;
    this.#place[slot] = image;
    if (image >= 0) this.files.add(number);
    const frame = this.#owner.frameOf[slot]!;
    if (frame !== 0) this.#frames.setDirty(frame, 0);
  }

  /** Number of the file that a slot's bytes are in, 0 for none. */
  fileOf(slot: number): number {
    const file = this.#file[slot]!;
    return file >= FIRST_FILE ? file : 0;
  }

  /** Truncates the backing if at least half of it is free at the end. Throws `STORAGE_FAILED`. */
  trim(): void {
    const { end } = this.#places;
    if (this.#closed || end === 0 || this.#places.trim() > end / 2) return;
    this.guarded(() => this.#backing.truncate(this.#places.end));
  }

  /** Truncates the backing, and overwrites its free places with zeros. Throws `STORAGE_FAILED`. */
  *wipe(): Generator<void, void, void> {
    const places = this.#places;
    const zeros = new Array<Uint8Array>(BATCH_PAGES).fill(this.#zero);
    if (this.#spills === 0) return;
    this.guarded(() => this.#backing.truncate(places.trim()));
    for (let place = 0; place < places.end;) {
      let count = 0;
      for (; place < places.end && count < BATCH_PAGES; place++)
        if (!places.isTaken(place)) this.#batchPlaces[count++] = place;
      this.guarded(() => this.#backing.write(this.#batchPlaces, zeros, count));
      yield;
    }
    // Meanwhile `trim` may have lowered the end without truncating.
    this.guarded(() => this.#backing.truncate(places.trim()));
  }

  stats(): { readonly [name: string]: number } {
    return {
      pageCacheBytes: this.#frames.bytes,
      pageScratchBytes: this.#places.taken * PAGE_SIZE,
      pageScratchFileBytes: this.#places.end * PAGE_SIZE,
      pageImageBytes: this.files.slots * PAGE_SIZE,
      pageImageFiles: this.files.open,
      pageCacheMisses: this.#reads,
      pageSpills: this.#spills,
    };
  }

  /** Idempotent, because another store may have reused the backing's name since. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#dirtyMax === Infinity) this.slabs.isClosed = true;
    else this.#frames.giveAll(this.#owner);
    this.files.close();
    this.#backing.close();
  }

  /** Records the first failure. Every later disk access throws it. */
  fail(error: unknown): QuorliteError {
    if (this.failure === null) {
      const message = error instanceof Error ? error.message : String(error);
      this.failure =
        error instanceof QuorliteError
          ? error
          : new QuorliteError('STORAGE_FAILED', message, { outcome: 'unknown', cause: error });
    }
    return this.failure;
  }

  protected override grow(size: number): void {
    super.grow(size);
    this.#page = grown(this.#page, size);
    this.#owner.frameOf = grown(this.#owner.frameOf, size);
    this.#place = grown(this.#place, size);
    const file = new Uint16Array(size);
    file.set(this.#file);
    this.#file = file;
  }

  /** Frees the slot's storage outside its frame. */
  #freeStorage(slot: number): void {
    const file = this.#file[slot]!;
    if (file === NOWHERE) return;
    this.#file[slot] = NOWHERE;
    if (file === SCRATCH) this.#places.give(this.#place[slot]!);
    else if (file >= FIRST_FILE) this.files.remove(file);
  }

  #load(slot: number): Uint8Array {
    if (this.#file[slot] === ZERO) return this.#zero;
    const { failure } = this;
    let frame: number;
    try {
      frame = this.#frames.assign(this.#owner, slot) || this.#evictFor(slot);
    } catch (error) {
      if (failure !== null || !isOutOfSpace(error)) throw error;
      // The dirty pages stay in their frames, so a read can continue without the cache.
      this.failure = null;
      return this.peek(slot);
    }
    const bytes = this.#frames.view(frame);
    try {
      this.#fetch(slot, bytes);
    } catch (error) {
      this.#frames.give(frame);
      throw error;
    }
    return bytes;
  }

  /** Reads a slot from disk and verifies it. */
  #fetch(slot: number, out: Uint8Array): void {
    const file = this.#file[slot]!;
    const place = this.#place[slot]!;
    this.#reads++;
    this.guarded(() => {
      assert(file !== NOWHERE && file !== ZERO, () => `slot ${slot} has no bytes`);
      const images = file === SCRATCH ? null : this.files.images(file);
      try {
        (images ?? this.#backing).read(place, out);
        this.#check(slot, out);
      } catch (error) {
        images?.suspect?.(place);
        throw error;
      }
    });
  }

  #check(slot: number, bytes: Uint8Array): void {
    if (this.#hash === undefined) return;
    const page = this.#page[slot]!;
    const { lo, hi } = this.#hash(Math.max(page, 1), bytes);
    if (lo === this.lo[slot] && hi === this.hi[slot]) return;
    const where = this.#file[slot] === SCRATCH ? 'the scratch file' : 'a checkpoint';
    const what = page === TEMPORARY ? 'temporary data' : `page ${page}`;
    throw new QuorliteError('STORAGE_FAILED', `${what} read from ${where} is corrupt`, {
      outcome: 'unknown',
      hint: 'the disk is losing or corrupting data; check it, then restart the node',
    });
  }

  #recordHash(slot: number, bytes: Uint8Array): void {
    if (this.#hash === undefined) return;
    ({ lo: this.lo[slot], hi: this.hi[slot] } = this.#hash(1, bytes));
  }

  /** Gives a slot a frame when none is free. */
  #evictFor(slot: number): number {
    const frames = this.#frames;
    const victim = frames.victim(this.#owner);
    if (frames.isDirtyOf(victim, this.#owner)) this.#spill(victim);
    frames.give(victim);
    return frames.assign(this.#owner, slot);
  }

  /**
   * Writes dirty frames to the backing, from `first` on: those that are close to eviction, or with
   * `scan` any among that many frames.
   */
  #spill(first: number, scan?: number): void {
    const frames = this.#frames;
    const slots = this.#batchSlots;
    const pages = this.#batchPages;
    slots.length = 0;
    let frame = first;
    const look = scan ?? Math.min(BATCH_SCAN, frames.count);
    for (let i = 0; i < look && slots.length < BATCH_PAGES; i++, frame = frames.after(frame)) {
      if (!frames.isDirtyOf(frame, this.#owner) || (!scan && frames.used[frame] !== 0)) continue;
      const slot = frames.slotOf[frame]!;
      pages[slots.length] = frames.view(frame);
      if (this.#page[slot] === TEMPORARY) this.#recordHash(slot, frames.view(frame));
      slots.push(slot);
    }
    const places = this.#batchPlaces;
    for (let i = 0; i < slots.length; i++) places[i] = this.#places.take();
    try {
      this.guarded(() => this.#backing.write(places, pages, slots.length));
    } catch (error) {
      for (let i = 0; i < slots.length; i++) this.#places.give(places[i]!);
      throw error;
    }
    for (let i = 0; i < slots.length; i++) {
      this.#file[slots[i]!] = SCRATCH;
      this.#place[slots[i]!] = places[i]!;
      frames.setDirty(this.#owner.frameOf[slots[i]!]!, 0);
    }
    this.#spills += slots.length;
  }

  /** Runs a disk access, unless an earlier one has failed. */
  guarded<T>(work: () => T): T {
    if (this.failure !== null) throw this.failure;
    // Users of scratch space may outlive the store, whose successor has the backing's name.
    if (this.#closed) throw this.fail(new Error('the page store is closed'));
    try {
      return work();
    } catch (error) {
      throw this.fail(error);
    }
  }
}

/** Whether a write to the backing failed because the disk is full. */
function isOutOfSpace(error: unknown): boolean {
  return (error as { cause?: { kind?: string } }).cause?.kind === 'no-space';
}
