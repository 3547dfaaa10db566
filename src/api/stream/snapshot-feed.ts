/**
 * Sends an observer a snapshot from a pinned state. Only pages that differ from the observer's are
 * sent.
 */
import type { FeedSource } from '../../node/observers/feed-contract.ts';
import type { Platform } from '../../platform/contract.ts';
import type { FrozenState } from '../../state-machine/contract.ts';
import type { ByteWriter } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { FeedPart } from '../../wire/observe.ts';
import { writeFeedPage, writeFeedSnapshot } from '../../wire/observe-server.ts';
import type { StreamLimits } from './limits.ts';

const PAGES_PER_TICK = 32_768;
const HASH_BYTES = 8;

export interface SnapshotFeedContext {
  readonly platform: Platform;
  readonly limits: StreamLimits;
}

/** Call `prepare` until it returns true, `write` until `isOver`, and then `release`. */
export class SnapshotFeed {
  readonly #source: FeedSource;
  readonly #state: FrozenState;
  readonly #generation: number;
  /** Hashes of the observer's pages. */
  readonly #hashes: DataView;
  readonly #context: SnapshotFeedContext;
  readonly #begunAt: number;
  #movedAt: number;
  #pages: number[] = [];
  #compared = 0;
  /** The next part to write: -1 for the header, then each section, then pages. */
  #step = -1;
  #nextPage = 0;
  #released = false;

  constructor(source: FeedSource, hashes: Uint8Array, context: SnapshotFeedContext) {
    this.#source = source;
    this.#context = context;
    this.#hashes = new DataView(hashes.buffer, hashes.byteOffset, hashes.byteLength);
    this.#state = source.freeze();
    this.#generation = source.generation;
    this.#begunAt = this.#movedAt = context.platform.clock.monotonicMs();
  }

  get index(): number {
    return this.#state.meta.index;
  }

  get isOver(): boolean {
    return this.#step >= this.#state.sections.length && this.#nextPage >= this.#pages.length;
  }

  /** Compares the next batch of page hashes. Returns true when all are compared. */
  prepare(): boolean {
    this.check();
    // Throws now, and not in the middle of a frame, if the page store has expired the snapshot.
    this.#state.pageHash(1);
    const { pageCount } = this.#state.meta;
    const end = Math.min(pageCount, this.#compared + PAGES_PER_TICK);
    for (let page = this.#compared + 1; page <= end; page++) {
      if (this.#isLacking(page)) this.#pages.push(page);
    }
    this.#compared = end;
    return end === pageCount;
  }

  #isLacking(page: number): boolean {
    const { lo, hi } = this.#state.pageHash(page);
    const at = (page - 1) * HASH_BYTES;
    // Pages beyond the end of the observer's database count as all zero.
    if (at >= this.#hashes.byteLength) return lo !== 0 || hi !== 0;
    return this.#hashes.getInt32(at, true) !== lo || this.#hashes.getInt32(at + 4, true) !== hi;
  }

  write(out: ByteWriter, bytes: number): void {
    const { sections } = this.#state;
    this.#movedAt = this.#context.platform.clock.monotonicMs();
    if (this.#step < 0) this.#writeHeader(out);
    else if (this.#step < sections.length) this.#writeSection(out, this.#step);
    else this.#writePages(out, bytes);
    if (this.#step < sections.length) this.#step++;
  }

  #writeHeader(out: ByteWriter): void {
    const { meta, sections } = this.#state;
    out.u8(FeedPart.snapshot);
    writeFeedSnapshot(out, {
      ...meta,
      history: this.#source.history(),
      pages: Int32Array.from(this.#pages),
      sections: sections.length,
    });
  }

  #writeSection(out: ByteWriter, number: number): void {
    const { section, entries } = this.#state.sections[number]!;
    out.u8(FeedPart.section);
    out.text(section);
    for (const [key, value] of entries()) {
      if (value === null) continue;
      out.blob(key);
      out.blob(value);
    }
  }

  #writePages(out: ByteWriter, bytes: number): void {
    out.u8(FeedPart.pages);
    const end = out.length + bytes;
    while (this.#nextPage < this.#pages.length && out.length < end) {
      const page = this.#pages[this.#nextPage++]!;
      const { lo, hi } = this.#state.pageHash(page);
      writeFeedPage(out, { page, hashLo: lo, hashHi: hi, bytes: this.#state.page(page) });
    }
  }

  /** Throws `SNAPSHOT_TOO_OLD` after a timeout, or if the node's state was replaced. */
  check(): void {
    const { platform, limits } = this.#context;
    const now = platform.clock.monotonicMs();
    const replaced = this.#source.generation !== this.#generation;
    const idle = now - this.#movedAt > limits.snapshotIdleMs;
    if (!replaced && !idle && now - this.#begunAt <= limits.snapshotMs) return;
    throw new QuorliteError(
      'SNAPSHOT_TOO_OLD',
      'the snapshot expired before it was downloaded; request a new one',
    );
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#pages = [];
    // If the state was replaced, its pins were discarded with it.
    if (this.#source.generation === this.#generation) this.#state.release();
  }
}
