/** The header of a SQLite file (https://sqlite.org/fileformat2.html#the_database_header), as the cluster stores it. */
import { PAGE_SIZE } from './page-store.ts';

/** Offsets in page 1. The fields from `changeCounter` on are big-endian and have 32 bits. */
export const HEADER = {
  pageSize: 16,
  writeVersion: 18,
  readVersion: 19,
  reservedBytes: 20,
  changeCounter: 24,
  pageCount: 28,
  freelistTrunk: 32,
  freelistCount: 36,
  schemaCookie: 40,
  schemaFormat: 44,
  encoding: 56,
  /** 20 bytes that SQLite ignores. */
  reserved: 72,
  validFor: 92,
  libraryVersion: 96,
  bytes: 100,
} as const;

/** The write and read version of a file in WAL mode. */
export const WAL_VERSION = 2;

/** The format's name, 4,096-byte pages, and a rollback journal. */
const SIGNATURE = 'SQLite format 3\0\x10\x00\x01\x01';
/** The fixed payload fractions, after the reserved bytes. */
const FRACTIONS = [64, 32, 32];
const NEWEST_SCHEMA_FORMAT = 4;
const UTF8 = 1;

export function headerField(page: Uint8Array, offset: number): number {
  const high = (page[offset]! << 24) | (page[offset + 1]! << 16);
  return (high | (page[offset + 2]! << 8) | page[offset + 3]!) >>> 0;
}

export function setHeaderField(page: Uint8Array, offset: number, value: number): void {
  for (let byte = 0; byte < 4; byte++) page[offset + byte] = value >>> (24 - 8 * byte);
}

/** Sets the fields that depend on the program that wrote the file to the values that replicas write. */
export function normalizeHeader(page: Uint8Array, pageCount: number): void {
  page[HEADER.writeVersion] = page[HEADER.readVersion] = 1;
  for (const offset of [HEADER.changeCounter, HEADER.validFor, HEADER.libraryVersion])
    setHeaderField(page, offset, 1);
  setHeaderField(page, HEADER.pageCount, pageCount);
}

/** Why replicas could not use a database of `pageCount` pages with this header, or null if they can. */
export function headerProblem(page: Uint8Array, pageCount: number): string | null {
  const field = (offset: number): number => headerField(page, offset);
  for (let at = 0; at < SIGNATURE.length; at++)
    if (page[at] !== SIGNATURE.charCodeAt(at))
      return `it is not a SQLite file with pages of ${PAGE_SIZE} bytes and a rollback journal`;
  if (FRACTIONS.some((value, at) => page[HEADER.reservedBytes + 1 + at] !== value))
    return 'its payload fractions are invalid';
  if (field(HEADER.encoding) > UTF8) return 'its encoding is not UTF-8';
  if (field(HEADER.schemaFormat) > NEWEST_SCHEMA_FORMAT) return 'its schema format is unknown';
  // SQLite would otherwise take staged pages for a part of the database.
  const isCounted = field(HEADER.changeCounter) === field(HEADER.validFor);
  return isCounted && field(HEADER.pageCount) === pageCount ? null : 'its page count is wrong';
}

/** The only page of a database without tables. */
export function emptyFirstPage(): Uint8Array {
  const page = new Uint8Array(PAGE_SIZE);
  page.set([...SIGNATURE].map((char) => char.charCodeAt(0)));
  page.set(FRACTIONS, HEADER.reservedBytes + 1);
  normalizeHeader(page, 1);
  // A table leaf without cells.
  page.set([13, 0, 0, 0, 0, PAGE_SIZE >> 8], HEADER.bytes);
  return page;
}
