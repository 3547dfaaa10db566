/** Compares two versions of a database by their page hashes, for observers, restores, moves and the drivers. */
import type { HashHalves, PageNumber } from '../page-store.ts';
import { type HashSum, ZERO_HASH } from './hash-sum.ts';

/** A packed hash is its low half and then its high half, both little-endian. */
export const HASH_BYTES = 8;

export type PageHashes = (page: PageNumber) => HashHalves;

/**
 * Those of `pages` whose hashes differ. If `sum` starts as the hash of one version and ends as that of the other, no
 * further page differs.
 */
export function differingPages(
  pages: Iterable<PageNumber>,
  one: PageHashes,
  other: PageHashes,
  sum?: HashSum,
): PageNumber[] {
  const differing: PageNumber[] = [];
  for (const page of pages) {
    const a = one(page);
    const b = other(page);
    if (a.lo === b.lo && a.hi === b.hi) continue;
    differing.push(page);
    sum?.toggle(a);
    sum?.toggle(b);
  }
  return differing;
}

/** Includes `last`. */
export function* pageRange(first: PageNumber, last: PageNumber): Generator<PageNumber> {
  for (let page = first; page <= last; page++) yield page;
}

/** Reads packed hashes, which start with that of page 1. */
export function unpackHashes(bytes: Uint8Array): PageHashes {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return (page) => {
    const at = (page - 1) * HASH_BYTES;
    if (at >= view.byteLength) return ZERO_HASH;
    return { lo: view.getInt32(at, true), hi: view.getInt32(at + 4, true) };
  };
}
