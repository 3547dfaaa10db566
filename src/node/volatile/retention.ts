/** How many bytes of the volatile log stay in memory when they are applied: few, and more while a replica catches up. */
import type { Raft } from '../../raft/contract.ts';
import type { Entry, LogIndex } from '../../wire/entry.ts';

const MIB = 1024 * 1024;
/** Kept in any case, so that a replica that was away for a moment needs no snapshot. */
const KEPT_BYTES = 2 * MIB;
/** Kept at most for one that is connected. */
const MOST_BYTES = 128 * MIB;
/** The log is cut in pieces of this size. */
const PIECE_BYTES = MIB / 4;
/** What an entry takes in memory beside its bytes. */
const ENTRY_BYTES = 512;

/** See the file's comment. */
export class Retention {
  bytes = 0;
  /** Oldest first, each with its last index. */
  readonly #pieces: { index: LogIndex; bytes: number }[] = [];

  applied({ index, bytes: { length } }: Entry): void {
    const bytes = length + ENTRY_BYTES;
    const piece = this.#pieces.at(-1);
    this.bytes += bytes;
    if (piece === undefined || piece.bytes >= PIECE_BYTES) this.#pieces.push({ index, bytes });
    else {
      piece.index = index;
      piece.bytes += bytes;
    }
  }

  /** Cuts the log; all who are connected have it up to `everywhere`. */
  compact(raft: Raft, everywhere: LogIndex): void {
    for (let piece = this.#pieces[0]; piece; piece = this.#pieces[0]) {
      if (this.bytes <= (piece.index > everywhere ? MOST_BYTES : KEPT_BYTES)) return;
      this.#pieces.shift();
      this.bytes -= piece.bytes;
      raft.compact(piece.index);
    }
  }
}
