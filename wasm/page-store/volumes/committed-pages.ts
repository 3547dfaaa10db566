/** Reports the pages that each commit of a volume has written, at a cost that does not depend on the volume's size. */
import type { PageNumber } from '../../page-store.ts';
import type { Volume } from './volume.ts';

/** A larger transaction counts as a write of every page. */
export const MAX_LISTED_PAGES = 16_384;

/** Null means any page. The set may include the pages of aborted transactions, and omits truncated pages. */
export type CommitListener = (pages: ReadonlySet<PageNumber> | null) => void;

/** Calls `listener` as soon as readers can see a commit. Returns a function that stops it. */
export function onCommittedPages(volume: Volume, listener: CommitListener): () => void {
  // The earlier writes of an open transaction are unknown.
  let written: Set<PageNumber> | null = volume.isInTransaction ? null : new Set();
  const stopWrites = volume.onWrite((page) => {
    written?.add(page);
    if (written !== null && written.size > MAX_LISTED_PAGES) written = null;
  });
  const stopCommits = volume.onCommit(() => {
    const pages = written;
    written = new Set();
    listener(pages);
  });
  return () => {
    stopWrites();
    stopCommits();
  };
}
