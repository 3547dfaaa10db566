/**
 * The in-memory Raft log: the entries after the compacted index, and cursors into them. Every
 * method preserves:
 *
 *     compacted ≤ applied ≤ dispatched ≤ min(commit, stable)   and   stable ≤ accepted ≤ last
 *
 * `accepted` is the last entry handed to storage, `stable` the last durable one, and `dispatched`
 * the last one handed to the state machine.
 */
import { assert } from '../util/assert.ts';
import { type Entry, EntryKind, type LogIndex, type Term } from '../wire/entry.ts';
import type { RaftStart } from './contract.ts';

export class RaftLog {
  /** Index of the entry just before the first retained one. */
  compacted: LogIndex;
  last: LogIndex;
  commit: LogIndex;
  applied: LogIndex;
  dispatched: LogIndex;
  stable: LogIndex;
  accepted: LogIndex;
  /** Bytes dispatched but not yet applied. */
  dispatchedBytes: number = 0;
  #entries: Entry[] = [];
  #compactedTerm: Term;

  /**
   * All recovered entries are durable. The commit hint is capped at the end of the log (rule D8).
   */
  constructor(start: RaftStart) {
    const { compacted, applied, entries } = start;
    this.compacted = compacted.index;
    this.last = compacted.index;
    this.#compactedTerm = compacted.term;
    for (const entry of entries) this.append(entry);
    assert(applied.index >= compacted.index, 'the log does not reach back to the checkpoint');
    assert(applied.index <= this.last, 'the log ends before the checkpoint');
    assert(this.matches(applied.index, applied.term), 'log and checkpoint disagree about a term');
    this.applied = applied.index;
    this.dispatched = applied.index;
    this.commit = Math.max(applied.index, Math.min(start.hardState.commit, this.last));
    this.stable = this.last;
    this.accepted = this.last;
  }

  get lastTerm(): Term {
    return this.termAt(this.last)!;
  }

  /** Returns null outside [compacted, last]. */
  termAt(index: LogIndex): Term | null {
    if (index > this.last || index < this.compacted) return null;
    if (index === this.compacted) return this.#compactedTerm;
    return this.#entries[index - this.compacted - 1]!.term;
  }

  matches(index: LogIndex, term: Term): boolean {
    return this.termAt(index) === term;
  }

  /** Whether a candidate whose log ends at (index, term) may get this replica's vote (rule E2). */
  isUpToDate(index: LogIndex, term: Term): boolean {
    return term > this.lastTerm || (term === this.lastTerm && index >= this.last);
  }

  /**
   * Finds the highest index up to `index` whose term is at most `term`; (0, 0) if there is none. Both sides of a
   * rejected append use it, so that a divergent tail costs one probe per term (rule R5).
   */
  lastAtOrBelow(index: LogIndex, term: Term): { index: LogIndex; term: Term } {
    let low = this.compacted;
    let high = Math.min(index, this.last);
    if (high < low || this.#compactedTerm > term) return { index: 0, term: 0 };
    // Terms never decrease along the log, which allows a binary search.
    while (low < high) {
      const middle = high - Math.floor((high - low) / 2);
      if (this.termAt(middle)! <= term) low = middle;
      else high = middle - 1;
    }
    return { index: low, term: this.termAt(low)! };
  }

  append(entry: Entry): void {
    const lastTerm = this.termAt(this.last)!;
    assert(entry.index === this.last + 1, () => `entry ${entry.index} follows ${this.last}`);
    assert(entry.term >= lastTerm, () => `term ${entry.term} follows term ${lastTerm} in the log`);
    this.#entries.push(entry);
    this.last++;
  }

  /**
   * Merges a leader's entries that follow a matching entry. Truncates only at a term conflict (rule
   * R1), and never a committed entry (rule R3). Returns the first truncated index, or null.
   */
  merge(entries: readonly Entry[]): LogIndex | null {
    let cut: LogIndex | null = null;
    for (const entry of entries) {
      if (entry.index <= this.last) {
        if (this.matches(entry.index, entry.term)) continue;
        cut = entry.index;
        this.#truncate(cut);
      }
      this.append(entry);
    }
    return cut;
  }

  #truncate(from: LogIndex): void {
    assert(from > this.commit, () => `truncating at ${from}, but ${this.commit} is committed`);
    this.last = from - 1;
    this.#entries.length = from - 1 - this.compacted;
    this.stable = Math.min(this.stable, from - 1);
    this.accepted = Math.min(this.accepted, from - 1);
  }

  /** Entries [from, to], limited to `maxBytes` but at least one. */
  slice(from: LogIndex, to: LogIndex, maxBytes: number): Entry[] {
    assert(from > this.compacted && to <= this.last, () => `no entries ${from} to ${to}`);
    const first = from - this.compacted - 1;
    const limit = to - this.compacted;
    let bytes = 0;
    let end = first;
    for (; end < limit; end++) {
      bytes += this.#entries[end]!.bytes.length;
      if (bytes > maxBytes && end > first) break;
    }
    return this.#entries.slice(first, end);
  }

  /** Bytes of entries [from, to]. */
  bytesOf(from: LogIndex, to: LogIndex): number {
    let bytes = 0;
    for (let at = from - this.compacted - 1; at < to - this.compacted; at++) {
      bytes += this.#entries[at]!.bytes.length;
    }
    return bytes;
  }

  /** Whether a membership entry is among [from, to]. */
  holdsMembership(from: LogIndex, to: LogIndex): boolean {
    for (let at = from - this.compacted - 1; at < to - this.compacted; at++) {
      if (this.#entries[at]!.kind === EntryKind.membership) return true;
    }
    return false;
  }

  /** Returns the entries not yet handed to storage, and advances `accepted`. */
  accept(): Entry[] {
    const entries = this.#entries.slice(this.accepted - this.compacted);
    this.accepted = this.last;
    return entries;
  }

  /**
   * Records that entries up to `index` are durable. `term` is the entry's term when it was handed
   * to storage. It must still match, because `WriteQueue` clips completions of replaced entries
   * (rule D11).
   */
  markStable(index: LogIndex, term: Term): void {
    if (index <= this.stable) return;
    assert(index <= this.accepted, () => `${index} is durable, but was never handed to storage`);
    assert(this.matches(index, term), () => `storage completed another entry at ${index}`);
    this.stable = index;
  }

  commitTo(index: LogIndex): void {
    if (index <= this.commit) return;
    assert(index <= this.last, () => `committing ${index}, but the log ends at ${this.last}`);
    this.commit = index;
  }

  /**
   * Returns the next committed and durable entries, while fewer than `maxBytes` wait to be applied.
   */
  dispatch(maxBytes: number): Entry[] {
    const applicable = Math.min(this.commit, this.stable);
    if (
      this.dispatched >= applicable ||
      (this.dispatchedBytes > 0 && this.dispatchedBytes >= maxBytes)
    )
      return [];
    const entries = this.slice(
      this.dispatched + 1,
      applicable,
      Math.max(0, maxBytes - this.dispatchedBytes),
    );
    for (const entry of entries) this.dispatchedBytes += entry.bytes.length;
    this.dispatched += entries.length;
    return entries;
  }

  markApplied(index: LogIndex): void {
    if (index <= this.applied) return;
    assert(
      index <= this.dispatched,
      () => `${index} was applied, but only ${this.dispatched} was given out`,
    );
    this.dispatchedBytes -= this.bytesOf(this.applied + 1, index);
    this.applied = index;
  }

  compact(index: LogIndex): void {
    if (index <= this.compacted) return;
    assert(index <= this.applied, () => `compacting ${index}, but only ${this.applied} is applied`);
    this.#compactedTerm = this.termAt(index)!;
    this.#entries.splice(0, index - this.compacted);
    this.compacted = index;
  }

  /**
   * Advances to a snapshot whose last entry is in the log. Later entries are retained (rule S3).
   */
  forward(index: LogIndex): void {
    this.commitTo(index);
    this.stable = Math.max(this.stable, index);
    this.accepted = Math.max(this.accepted, index);
    this.dispatched = Math.max(this.dispatched, index);
    this.applied = Math.max(this.applied, index);
    this.dispatchedBytes = this.bytesOf(this.applied + 1, this.dispatched);
  }

  /** Replaces the whole log with a snapshot whose last entry is not in it (rule S3). */
  reset(index: LogIndex, term: Term): void {
    assert(index > this.commit, 'a snapshot may not replace committed entries');
    this.#entries = [];
    this.#compactedTerm = term;
    this.compacted = index;
    this.last = index;
    this.commit = index;
    this.stable = index;
    this.accepted = index;
    this.dispatched = index;
    this.applied = index;
    this.dispatchedBytes = 0;
  }
}
