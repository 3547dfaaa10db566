/**
 * Records which commands of recent entries had no effect: duplicates, commands of unknown sessions,
 * and refusals. Replication to observers needs this, and it cannot be reconstructed later. Most
 * entries have no such command and cost nothing.
 */
import type { LogIndex } from '../../wire/entry.ts';
import type { SkippedCommands } from '../contract.ts';

const MAX_NOTES = 16_384;
const MAX_BYTES = 4 * 1024 * 1024;
/** Overhead of one note, besides its bits. */
const NOTE_BYTES = 64;

/** One bit per command, oldest entry first. */
export class SkippedCommandLog implements SkippedCommands {
  #since: LogIndex;
  readonly #notes = new Map<LogIndex, Uint8Array>();
  #bytes = 0;

  /** Nothing is known about the entries up to `since`. */
  constructor(since: LogIndex) {
    this.#since = since;
  }

  get since(): LogIndex {
    return this.#since;
  }

  /** Records the commands with a verdict of at least `from` as skipped. */
  note(index: LogIndex, verdicts: readonly number[], count: number, from: number): void {
    const bits = new Uint8Array(Math.ceil(count / 8));
    for (let ordinal = 0; ordinal < count; ordinal++) {
      if (verdicts[ordinal]! >= from)
        bits[ordinal >> 3] = bits[ordinal >> 3]! | (1 << (ordinal & 7));
    }
    this.#notes.set(index, bits);
    this.#bytes += bits.length + NOTE_BYTES;
    while (this.#notes.size > MAX_NOTES || this.#bytes > MAX_BYTES) this.#forgetOldest();
  }

  #forgetOldest(): void {
    const oldest = this.#notes.entries().next();
    if (oldest.done === true) return;
    const [index, bits] = oldest.value;
    this.#notes.delete(index);
    this.#bytes -= bits.length + NOTE_BYTES;
    this.#since = index;
  }

  isSkipped(index: LogIndex, ordinal: number): boolean {
    const bits = this.#notes.get(index);
    return bits !== undefined && (bits[ordinal >> 3]! & (1 << (ordinal & 7))) !== 0;
  }

  forget(index: LogIndex): void {
    for (const noted of this.#notes.keys()) {
      if (noted > index) return;
      this.#forgetOldest();
    }
  }
}
