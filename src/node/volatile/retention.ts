/**
 * Compacts the in-memory log of the volatile group. It retains little, except while a replica is
 * catching up.
 */
import type { Raft } from '../../raft/contract.ts';
import type { Entry, LogIndex } from '../../wire/entry.ts';

const MIB = 1024 * 1024;
/** Always retained, so that a briefly disconnected replica needs no snapshot. */
const MIN_BYTES = 2 * MIB;
/** Maximum retained for a connected replica that lags. */
const MAX_BYTES = 128 * MIB;
/** The unit of compaction. */
const PIECE_BYTES = MIB / 4;
/** Memory overhead per entry. */
const ENTRY_BYTES = 512;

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

  /** `minMatch` is the index that all connected replicas have reached. */
  compact(raft: Raft, minMatch: LogIndex): void {
    for (let piece = this.#pieces[0]; piece; piece = this.#pieces[0]) {
      if (this.bytes <= (piece.index > minMatch ? MAX_BYTES : MIN_BYTES)) return;
      this.#pieces.shift();
      this.bytes -= piece.bytes;
      raft.compact(piece.index);
    }
  }
}
