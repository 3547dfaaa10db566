/** Combines page hashes into the hash of a database. */
import type { HashHalves } from '../page-store.ts';
import { hashText } from './pin.ts';

/** The hash of a page that is all zero, or beyond the end of its database. */
export const ZERO_HASH: HashHalves = { lo: 0, hi: 0 };

/** The XOR of a set of page hashes. That of all pages is the hash of the database. */
export class HashSum implements HashHalves {
  lo = 0;
  hi = 0;

  /** Starts with the hash `text`, or with no pages. */
  constructor(text?: string) {
    if (text === undefined) return;
    this.hi = Number.parseInt(text.slice(0, 8), 16) | 0;
    this.lo = Number.parseInt(text.slice(8), 16) | 0;
  }

  /** Adds or removes a page. */
  toggle({ lo, hi }: HashHalves): void {
    this.lo ^= lo;
    this.hi ^= hi;
  }

  get text(): string {
    return hashText(this.lo, this.hi);
  }
}
