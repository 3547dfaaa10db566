/**
 * The observer protocol, carried in the client protocol. The observer sends one `observe` frame,
 * and the feeding node streams `feed` frames until either side stops:
 *
 *     entries   executed entries and gaps (`observer-entry.ts`), from the requested index on
 *     position  the node's position; the observer requests it by granting 0 bytes of credit
 *     behind    the entries are compacted or too many, so the observer must request a snapshot
 *     snapshot  a header, then `section` and `pages` frames; entries follow
 */
import { type ByteReader, type ByteWriter, malformed } from '../bytes.ts';
import { type Entry, readEntry } from '../entry.ts';
import { finishFrame } from './stream.ts';

/** Flag of an `observe`: requests a snapshot. */
const FLAG_SNAPSHOT = 1;
/** Flag of an `observe`: page hashes follow. */
const FLAG_HASHES = 2;

/** The sections that can be large. Append only. The others are always sent. */
const RESUMED_SECTIONS = ['cache', 'changes', 'counters', 'locks', 'topics'];

export function sectionBit(section: string): number {
  const at = RESUMED_SECTIONS.indexOf(section);
  return at < 0 ? 0 : 1 << at;
}

export interface ObserveRequest {
  /** The origin (`originOf`) of the observer's data; '' if it has none. */
  readonly origin: string;
  /**
   * The last entry that it has applied. With `snapshot`, `index` is
   * instead that of an interrupted snapshot or 0, and `term` has the `sectionBit` of each section
   * that arrived.
   */
  readonly index: number;
  readonly term: number;
  /** Its engine: name, version and hash joined by `/`. */
  readonly engine: string;
  /** Initial flow control credit in bytes. */
  readonly credit: number;
  /**
   * Entries are buffered for this long, unless the observer requests a position. 0 sends them
   * immediately.
   */
  readonly wakeMs: number;
  /** Requests a snapshot, because the entries are compacted or the observer's pages are wrong. */
  readonly snapshot: boolean;
  /**
   * Hashes of the observer's pages from page 1 on, 8 bytes each as in a checkpoint. Matching pages
   * are not sent. May be empty.
   */
  readonly hashes: Uint8Array;
}

export function writeObserve(out: ByteWriter, request: ObserveRequest): void {
  const { hashes } = request;
  out.u8((request.snapshot ? FLAG_SNAPSHOT : 0) | (hashes.length > 0 ? FLAG_HASHES : 0));
  out.text(request.origin);
  out.uint(request.index);
  out.uint(request.term);
  out.text(request.engine);
  out.uint(request.credit);
  out.uint(request.wakeMs);
  if (hashes.length > 0) out.blob(hashes);
}

/** First byte of a `feed` frame. Append only. */
export const FeedPart = {
  entries: 1,
  position: 2,
  behind: 3,
  snapshot: 4,
  section: 5,
  pages: 6,
} as const;
export type FeedPart = (typeof FeedPart)[keyof typeof FeedPart];

/** The feeding node's applied position. */
export interface FeedPosition {
  /** Number of position requests that the node had received. */
  readonly asked: number;
  readonly index: number;
  readonly term: number;
  /** Upper bound of the node's lag behind the leader; null if unknown. */
  readonly lagMs: number | null;
  /** Hash of its database at `index`. */
  readonly hash: string;
}

export function readPosition(input: ByteReader, end: number): FeedPosition {
  const asked = input.uint();
  const index = input.uint();
  const term = input.uint();
  const lagMs = input.f64();
  const hash = input.text();
  finishFrame(input, end);
  return { asked, index, term, lagMs: lagMs < 0 ? null : lagMs, hash };
}

/**
 * Reads and verifies the entries of a frame. They are copied, because the frame's buffer may be
 * reused.
 */
export function readEntries(input: ByteReader, end: number): Entry[] {
  const bytes = input.raw(end - input.at).slice();
  const entries: Entry[] = [];
  for (let at = 0; at < bytes.length;) {
    const entry = readEntry(bytes, at);
    entries.push(entry);
    at += entry.bytes.length;
  }
  return entries;
}

/** The header of a snapshot. */
export interface FeedSnapshot {
  /** See `originOf`. */
  readonly origin: string;
  readonly index: number;
  readonly term: number;
  readonly wall: number;
  readonly elapsed: number;
  readonly engine: string;
  /** Pages of the whole database, and their hash. */
  readonly pageCount: number;
  readonly pageHash: string;
  /** The pages that follow, ascending. The observer already has the others. */
  readonly pages: Int32Array;
  /** Number of sections that precede the pages. */
  readonly sections: number;
}

export function readFeedSnapshot(input: ByteReader, end: number): FeedSnapshot {
  const head = {
    origin: input.text(),
    index: input.uint(),
    term: input.uint(),
    wall: input.f64(),
    elapsed: input.f64(),
    engine: input.text(),
    pageCount: input.uint(),
    pageHash: input.text(),
    sections: input.uint(),
  };
  const count = input.uint();
  if (count > end - input.at) throw malformed('page count');
  const pages = new Int32Array(count);
  let last = 0;
  for (let i = 0; i < count; i++) {
    const gap = input.uint();
    last += gap;
    if (gap === 0 || last > head.pageCount) throw malformed('page number');
    pages[i] = last;
  }
  finishFrame(input, end);
  return { ...head, pages };
}

export interface FeedSection {
  readonly section: string;
  readonly pairs: readonly (readonly [key: Uint8Array, value: Uint8Array])[];
}

/** Reads a section; keys and values are copies. */
export function readFeedSection(input: ByteReader, end: number): FeedSection {
  const section = input.text();
  const pairs: [Uint8Array, Uint8Array][] = [];
  while (input.at < end) pairs.push([input.blob().slice(), input.blob().slice()]);
  finishFrame(input, end);
  return { section, pairs };
}

export interface FeedPage {
  readonly page: number;
  readonly hashLo: number;
  readonly hashHi: number;
  /** Null when all zero. */
  readonly bytes: Uint8Array | null;
}

/** Reads the pages of a frame; their bytes are copies. */
export function readFeedPages(input: ByteReader, end: number, pageSize: number): FeedPage[] {
  const pages: FeedPage[] = [];
  while (input.at < end) {
    const page = input.uint();
    const hashLo = input.u32() | 0;
    const hashHi = input.u32() | 0;
    const bytes = input.u8() === 1 ? input.raw(pageSize).slice() : null;
    pages.push({ page, hashLo, hashHi, bytes });
  }
  finishFrame(input, end);
  return pages;
}

const HASH_BYTES = 8;

/** The returned hashes are a copy. */
export function readObserve(input: ByteReader, end: number): ObserveRequest {
  const flags = input.u8();
  const request = {
    origin: input.text(),
    index: input.uint(),
    term: input.uint(),
    engine: input.text(),
    credit: input.uint(),
    wakeMs: input.uint(),
    snapshot: (flags & FLAG_SNAPSHOT) !== 0,
    hashes: flags & FLAG_HASHES ? input.blob().slice() : new Uint8Array(0),
  };
  finishFrame(input, end);
  if (flags > 3 || request.hashes.length % HASH_BYTES !== 0) throw malformed('an observe');
  return request;
}

/** The caller writes the `FeedPart` byte first. */
export function writePosition(out: ByteWriter, position: FeedPosition): void {
  out.uint(position.asked);
  out.uint(position.index);
  out.uint(position.term);
  out.f64(position.lagMs ?? -1);
  out.text(position.hash);
}

/** Writes a snapshot's header. The caller writes the `FeedPart` byte first. */
export function writeFeedSnapshot(out: ByteWriter, snapshot: FeedSnapshot): void {
  out.text(snapshot.origin);
  out.uint(snapshot.index);
  out.uint(snapshot.term);
  out.f64(snapshot.wall);
  out.f64(snapshot.elapsed);
  out.text(snapshot.engine);
  out.uint(snapshot.pageCount);
  out.text(snapshot.pageHash);
  out.uint(snapshot.sections);
  out.uint(snapshot.pages.length);
  // Delta encoding is compact, because adjacent pages tend to change together.
  let last = 0;
  for (const page of snapshot.pages) {
    out.uint(page - last);
    last = page;
  }
}

/** Any number of pages may follow one `FeedPart` byte. */
export function writeFeedPage(out: ByteWriter, { page, hashLo, hashHi, bytes }: FeedPage): void {
  out.uint(page);
  out.u32(hashLo >>> 0);
  out.u32(hashHi >>> 0);
  out.u8(bytes === null ? 0 : 1);
  if (bytes !== null) out.raw(bytes);
}
