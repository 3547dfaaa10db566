/**
 * Sends an observer a snapshot from a pinned state. Only pages that differ from the observer's are
 * sent.
 */

import {
  differingPages,
  type PageHashes,
  pageRange,
  unpackHashes,
} from '../../../wasm/page-store/hashes.ts';
import type { FrozenState } from '../../state-machine/contract.ts';
import type { ByteWriter } from '../../wire/bytes.ts';
import {
  FeedPart,
  sectionBit,
  writeFeedPage,
  writeFeedSnapshot,
} from '../../wire/stream/observe.ts';
import type { PinnedSnapshot } from './pinned-snapshots.ts';

const PAGES_PER_TICK = 32_768;

/** Call `prepare` until it returns true, and then `write` until `isOver`. */
export class SnapshotFeed {
  readonly pin: PinnedSnapshot;
  readonly #state: FrozenState;
  readonly #origin: string;
  /** Hashes of the observer's pages. */
  readonly #hashes: PageHashes;
  readonly #sections: FrozenState['sections'];
  readonly #pages: number[] = [];
  #compared = 0;
  /** The next part to write: -1 for the header, then each section, then pages. */
  #step = -1;
  #nextPage = 0;

  /** `knownSections` has the `sectionBit` of each section that is not sent. */
  constructor(pin: PinnedSnapshot, origin: string, hashes: Uint8Array, knownSections: number) {
    this.pin = pin;
    this.#state = pin.state;
    this.#origin = origin;
    this.#hashes = unpackHashes(hashes);
    this.#sections = pin.state.sections.filter(
      ({ section }) => !(knownSections & sectionBit(section)),
    );
  }

  get index(): number {
    return this.#state.meta.index;
  }

  get isOver(): boolean {
    return this.#step >= this.#sections.length && this.#nextPage >= this.#pages.length;
  }

  /** Compares the next batch of page hashes. Returns true when all are compared. */
  prepare(): boolean {
    // Throws now, and not in the middle of a frame.
    this.pin.check();
    const { pageCount } = this.#state.meta;
    const end = Math.min(pageCount, this.#compared + PAGES_PER_TICK);
    const batch = pageRange(this.#compared + 1, end);
    const lacking = differingPages(batch, (page) => this.#state.pageHash(page), this.#hashes);
    for (const page of lacking) this.#pages.push(page);
    this.#compared = end;
    return end === pageCount;
  }

  write(out: ByteWriter, bytes: number): void {
    const sections = this.#sections;
    const start = out.length;
    if (this.#step < 0) this.#writeHeader(out);
    else if (this.#step < sections.length) this.#writeSection(out, this.#step);
    else this.#writePages(out, bytes);
    if (this.#step < sections.length) this.#step++;
    this.pin.sent(out.length - start);
  }

  #writeHeader(out: ByteWriter): void {
    const { meta } = this.#state;
    out.u8(FeedPart.snapshot);
    writeFeedSnapshot(out, {
      ...meta,
      origin: this.#origin,
      pages: Int32Array.from(this.#pages),
      sections: this.#sections.length,
    });
  }

  #writeSection(out: ByteWriter, number: number): void {
    const { section, entries } = this.#sections[number]!;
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
}
