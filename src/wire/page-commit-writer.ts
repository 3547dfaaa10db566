/** Encodes changed pages in the format of `page-commit.ts`, for the drivers and the importer. */
import { ByteWriter } from './bytes.ts';
import type { LogIndex } from './entry.ts';
import {
  type CommitSummary,
  type Delta,
  Flag,
  HEAD_BYTES,
  type PageBase,
  writeHead,
  writeSummary,
} from './page-commit.ts';

const PAGE_WORDS = 1024;
const ZEROS: Int32Array = /* @__PURE__ */ new Int32Array(PAGE_WORDS);
/** Larger parts would only delay the entries of other databases. */
const PART_BYTES = 3 * 1024 * 1024;
/** The bytes of an entry that are reserved for its headers, and for the patch that fills a part. */
const SLACK_BYTES = 16 * 1024;

/** Builds the parts of one commit. Send a part whenever it `isFull`, and pass its index to the next call. */
export class PageCommitWriter {
  readonly #base: PageBase;
  readonly #pageCount: number;
  readonly #partBytes: number;
  readonly #entryBytes: number;
  readonly #flags: number;
  readonly #patches = new ByteWriter(1024);

  /** `entryBytes` is the cluster setting. */
  constructor(base: PageBase, pageCount: number, entryBytes: number, isUnlimited: boolean = false) {
    this.#flags = isUnlimited ? Flag.isUnlimited : 0;
    this.#base = base;
    this.#pageCount = pageCount;
    this.#entryBytes = entryBytes - SLACK_BYTES;
    this.#partBytes = Math.min(PART_BYTES, this.#entryBytes);
  }

  /** The first page that is new. */
  get firstNewPage(): number {
    return Math.max(this.#base.pageCount, 1) + 1;
  }

  get isFull(): boolean {
    return this.#patches.length >= this.#partBytes;
  }

  /** Adds the patch of a page. Without `delta`, it starts from zeros. */
  add(page: number, words: Int32Array, delta: Delta | null): void {
    const out = this.#patches;
    const before = delta?.before ?? ZEROS;
    const bytes = new Uint8Array(words.buffer, words.byteOffset, 4 * PAGE_WORDS);
    out.uint(2 * page + Number(delta !== null));
    if (delta !== null) out.u32(delta.hash);
    for (let from = 0, last = 0; ;) {
      while (from < PAGE_WORDS && words[from] === before[from]) from++;
      if (from === PAGE_WORDS) break;
      let to = from + 1;
      while (to < PAGE_WORDS && words[to] !== before[to]) to++;
      out.uint(to - from);
      out.uint(from - last);
      if (to - from > 8) out.raw(bytes.subarray(4 * from, 4 * to));
      else for (let at = 4 * from; at < 4 * to; at++) out.u8(bytes[at]!);
      from = last = to;
    }
    out.u8(0);
  }

  /** The added patches as a part that is staged. */
  takePart(after: LogIndex): Uint8Array {
    return this.#finish(this.#head(after, null));
  }

  /** The last part. Null if the summary leaves no space for the patches, which must then be taken first. */
  takeLast(after: LogIndex, summary: CommitSummary): Uint8Array | null {
    const head = this.#head(after, summary);
    const { length } = this.#patches;
    return length > 0 && head.length + length > this.#entryBytes ? null : this.#finish(head);
  }

  #head(after: LogIndex, summary: CommitSummary | null): ByteWriter {
    const out = new ByteWriter(HEAD_BYTES + this.#patches.length);
    writeHead(out, this.#base, this.#pageCount, after);
    if (summary === null) out.u8(this.#flags);
    else writeSummary(out, summary, this.#flags);
    return out;
  }

  #finish(head: ByteWriter): Uint8Array {
    head.raw(this.#patches.view());
    this.#patches.length = 0;
    return head.view();
  }
}
