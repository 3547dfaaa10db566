/**
 * The `pages` operation: the bytes that a transaction has changed in a database file (decision 0059). Replicas apply it
 * without SQL. A large commit is a chain of parts, of which only the last has a summary. Feature level 5.
 *
 *     part     uint base index, uint base pages, text base hash, uint new pages, uint previous part, u8 flags,
 *              [summary], patches
 *     summary  list of SQL, list of tables, [list of feed blocks]
 *     patch    uint page * 2 + isDelta, [u32 hash], ranges, u8 0
 *     range    uint words, uint words skipped before it, the words
 *
 * A word has four bytes. The patches of new pages come first, in ascending order and without gaps. Page 1 is never new.
 *
 * A *zeroing* part has no base, and its patches have no ranges. Replicas zero the unused space of those pages.
 */
import { ByteReader, ByteWriter, malformed, readCounted, SQL_TEXT } from './bytes.ts';
import type { LogIndex } from './entry.ts';

/** `Op.pages`, whose file imports this one. */
const PAGES_CODE = 7;
export const Flag = {
  isLast: 1,
  changesSchema: 2,
  hasChanges: 4,
  isUnlimited: 8,
  isZeroing: 16,
} as const;
/** Enough for most heads, so that the patches are copied once. */
export const HEAD_BYTES = 1024;

/** The pages that a commit changes. */
export interface PageBase {
  /** The commit fails with `CONFLICT` if the database's SQL data changed after this index. */
  readonly index: LogIndex;
  readonly pageCount: number;
  /** Empty for a replacement, which has a patch from zeros for every page and restarts the change feed. */
  readonly hash: string;
}

/** A block of the change feed (`modules/changes/format.ts`). */
export interface FeedBlock {
  readonly tables: readonly { readonly folded: string; readonly bytes: Uint8Array }[];
  readonly items: Uint8Array;
}

/** What replicas cannot derive from pages. */
export interface CommitSummary {
  /** A sample of the statements, for operators. */
  readonly sql: readonly string[];
  /** The tables that may have changed. */
  readonly tables: readonly string[];
  /** Whether any table, the statistics or the schema may have changed, even if the schema cookie has not. */
  readonly changesSchema: boolean;
  /** Null if the sender took the change feed to be off. */
  readonly changes: readonly FeedBlock[] | null;
}

export interface CommitPart {
  readonly base: PageBase;
  readonly pageCount: number;
  /** The index of the previous part, or 0. */
  readonly after: LogIndex;
  /** It may exceed the database's `maxBytes` and `schemaSteps`, and requires the `admin` right. */
  readonly isUnlimited: boolean;
  readonly isZeroing: boolean;
  /** Null if the part is only staged. */
  readonly summary: CommitSummary | null;
  readonly patches: Uint8Array;
}

/** The old content of a page, and the low half of its new hash, by which replicas verify the result. */
export interface Delta {
  readonly before: Int32Array;
  readonly hash: number;
}

export function writeHead(
  out: ByteWriter,
  base: PageBase,
  pageCount: number,
  after: LogIndex,
): void {
  out.u8(PAGES_CODE);
  out.uint(base.index);
  out.uint(base.pageCount);
  out.text(base.hash);
  out.uint(pageCount);
  out.uint(after);
}

export function writeSummary(out: ByteWriter, summary: CommitSummary, flags: number): void {
  const { sql, tables, changesSchema, changes } = summary;
  out.u8(
    flags |
      Flag.isLast |
      (changesSchema ? Flag.changesSchema : 0) |
      (changes ? Flag.hasChanges : 0),
  );
  for (const texts of [sql, tables]) {
    out.uint(texts.length);
    for (const text of texts) out.text(text);
  }
  if (changes === null) return;
  out.uint(changes.length);
  for (const block of changes) {
    out.uint(block.tables.length);
    for (const { folded, bytes } of block.tables) {
      out.text(folded);
      out.blob(bytes);
    }
    out.blob(block.items);
  }
}

/** Reads a part after its op code, to the end of `input`. The patches are not checked. Throws `BAD_REQUEST`. */
export function readCommitPart(input: ByteReader): CommitPart {
  const { base, pageCount, after, flags } = readHead(input);
  const isUnlimited = (flags & Flag.isUnlimited) !== 0;
  const isZeroing = (flags & Flag.isZeroing) !== 0;
  const summary = flags & Flag.isLast ? readSummary(input, flags) : null;
  const patches = input.raw(input.remaining);
  return { base, pageCount, after, isUnlimited, isZeroing, summary, patches };
}

/** Encodes a zeroing part. Its `rowsAffected` is the number of pages that no longer had the given hash. */
export function zeroingPart(pages: readonly (readonly [page: number, hash: number])[]): Uint8Array {
  const out = new ByteWriter(HEAD_BYTES + 8 * pages.length);
  writeHead(out, { index: 0, pageCount: 0, hash: '' }, 0, 0);
  const sql = ['-- zero the unused space of pages'];
  writeSummary(out, { sql, tables: [], changesSchema: false, changes: null }, Flag.isZeroing);
  for (const [page, hash] of pages) {
    out.uint(2 * page + 1);
    out.u32(hash);
  }
  return out.view();
}

/** `isUnlimited` of an encoded operation. False for a malformed one, which is never applied. */
export function isUnlimitedPart(operation: Uint8Array): boolean {
  try {
    return (readHead(new ByteReader(operation, 1)).flags & Flag.isUnlimited) !== 0;
  } catch {
    return false;
  }
}

/** Whether an encoded part belongs to a replacement. Throws `BAD_REQUEST`. */
export function isReplacingPart(operation: Uint8Array): boolean {
  const { base, flags } = readHead(new ByteReader(operation, 1));
  return base.hash === '' && (flags & Flag.isZeroing) === 0;
}

function readHead(
  input: ByteReader,
): Pick<CommitPart, 'base' | 'pageCount' | 'after'> & { flags: number } {
  const base = { index: input.uint(), pageCount: input.uint(), hash: input.text() };
  return { base, pageCount: input.uint(), after: input.uint(), flags: input.u8() };
}

function readSummary(input: ByteReader, flags: number): CommitSummary {
  const readBlock = (): FeedBlock => ({
    tables: readCounted(input, () => ({ folded: input.wholeText(), bytes: input.blob() })),
    items: input.blob(),
  });
  return {
    sql: readCounted(input, () => input.text(SQL_TEXT)),
    tables: readCounted(input, () => input.wholeText()),
    changesSchema: (flags & Flag.changesSchema) !== 0,
    changes: flags & Flag.hasChanges ? readCounted(input, readBlock) : null,
  };
}

export interface PatchHead {
  readonly page: number;
  /** See `Delta`. Null if the patch starts from zeros. */
  readonly hash: number | null;
}

export function readPatchHead(input: ByteReader): PatchHead {
  const both = input.uint();
  return { page: Math.floor(both / 2), hash: both % 2 === 1 ? input.u32() | 0 : null };
}

/** Copies the ranges that follow a patch's head into `page`. Throws `BAD_REQUEST`. */
export function readRanges(input: ByteReader, page: Uint8Array): void {
  const { bytes } = input;
  for (let at = 0, length = 4 * input.uint(); length > 0; length = 4 * input.uint()) {
    at += 4 * input.uint();
    if (at + length > page.length) throw malformed('a range beyond its page');
    const from = input.at;
    input.skip(length);
    if (length > 32) page.set(bytes.subarray(from, from + length), at);
    else for (let i = 0; i < length; i++) page[at + i] = bytes[from + i]!;
    at += length;
  }
}
