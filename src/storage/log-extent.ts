/** The bookkeeping of the log stores that hold one item per entry: in memory, in rows and in IndexedDB. */
import type { StorageWrite } from '../raft/contract.ts';
import { assert } from '../util/assert.ts';
import type { LogIndex, Term } from '../wire/entry.ts';
import { EMPTY_LOG, type RecoveredLog } from './contract.ts';

/** Tracks the hard state, the range and the size of a log, and asserts that each change fits them. */
export class LogExtent {
  hardState: RecoveredLog['hardState'];
  compacted: RecoveredLog['compacted'];
  bytes = 0;
  /** The size of each entry after `compacted`. */
  readonly #sizes: number[];

  constructor({ hardState, compacted, entries }: RecoveredLog = EMPTY_LOG) {
    this.hardState = hardState;
    this.compacted = compacted;
    this.#sizes = entries.map(({ bytes }) => bytes.length);
    for (const size of this.#sizes) this.bytes += size;
  }

  /** Returns the number of entries at the end of the log that the write replaces. */
  append({ hardState, entries }: StorageWrite): number {
    if (hardState !== null) {
      const { term, vote, commit } = hardState;
      assert(term >= this.hardState.term, 'the term never goes back');
      this.hardState = { term, vote, commit };
    }
    const first = entries[0]?.index;
    if (first === undefined) return 0;
    const start = this.compacted.index + 1;
    const next = start + this.#sizes.length;
    assert(
      first >= start && first <= next,
      () => `appending ${first} to a log of ${start}..${next - 1}`,
    );
    assert(
      entries.every(({ index }, i) => index === first + i),
      'entries of one write are gapless',
    );
    this.#forget(this.#sizes.splice(first - start));
    for (const { bytes } of entries) {
      this.#sizes.push(bytes.length);
      this.bytes += bytes.length;
    }
    return next - first;
  }

  /** Returns the number of entries that are discarded. */
  compact(index: LogIndex, term: Term): number {
    const count = index - this.compacted.index;
    if (count <= 0) return 0;
    assert(count <= this.#sizes.length, () => `compacting to ${index}, the log ends before it`);
    this.#forget(this.#sizes.splice(0, count));
    this.compacted = { index, term };
    return count;
  }

  reset(index: LogIndex, term: Term): void {
    assert(index >= this.compacted.index, () => `reset to ${index}, which is compacted`);
    this.#forget(this.#sizes.splice(0));
    this.compacted = { index, term };
  }

  #forget(sizes: readonly number[]): void {
    for (const size of sizes) this.bytes -= size;
  }
}
