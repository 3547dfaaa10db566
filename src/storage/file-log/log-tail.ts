/**
 * Encodes and writes records at the end of the log, rolls over to new segments, and recycles
 * compacted ones. The caller decides when to sync.
 */
import type { StorageWrite } from '../../raft/contract.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import { writeFully } from '../file-io.ts';
import { BatchBuffer, type LogState } from './batch-buffer.ts';
import { RECORD_HEADER_BYTES, RECORD_OPENS } from './record.ts';
import { type Seal, writeSeal } from './seal.ts';
import type { LiveSegment, SegmentFile, SegmentPool } from './segment-pool.ts';

/**
 * A claim is an empty record whose header states that all earlier records are synced. It lets
 * recovery distinguish corruption from a torn write.
 */
const CLAIM_BYTES = RECORD_HEADER_BYTES;

/** Space reserved after each batch, for a claim and the segment's seal. */
export function tailBytes(pool: SegmentPool): number {
  return 2 * (CLAIM_BYTES + pool.overhead(pool.key));
}

/** One change to the log. `write` is set for an append; `index` and `term` for a compaction or reset. */
export interface LogChange {
  readonly kind: 'append' | 'compact' | 'reset' | 'roll' | 'probe' | 'close';
  readonly write: StorageWrite | null;
  readonly index: LogIndex;
  readonly term: Term;
}

export class LogTail {
  readonly state: LogState;
  readonly #pool: SegmentPool;
  readonly #isDurable: boolean;
  readonly #sliceBytes: number;
  readonly #buffer: BatchBuffer;
  #live: LiveSegment[];
  /** The last record that is not a claim. Claims need no sync. */
  #lastNonClaim: { sequence: number; crc: number };
  /** The unwritten remainder of the current batch. */
  #unwritten: Uint8Array[] = [];
  /** Sequence number of the last completely written record. A sync that starts now makes it durable. */
  written: number;
  /** The segment being written: the last of the live ones. */
  active: LiveSegment;
  /** Segments to seal once the opening record of their successor is synced. */
  readonly #seals: Seal[] = [];
  /** Once record `sequence` is synced, segments older than `oldest` are free. */
  #release = { sequence: 0, oldest: 0 };
  /** Segments before this generation are removed instead of recycled. */
  #erasesBefore = 0;
  /** Whether the current batch must be synced before its callbacks run. */
  mustSync = false;

  /**
   * `isDurable`: writes with `mustSync` are synced. `sliceBytes`: the most that one `flush` writes.
   */
  constructor(
    pool: SegmentPool,
    state: LogState,
    live: LiveSegment[],
    isDurable: boolean,
    sliceBytes: number,
  ) {
    this.#sliceBytes = sliceBytes;
    // A record is encrypted in one piece.
    this.#buffer = new BatchBuffer(pool.key === 0 ? sliceBytes / 4 : undefined);
    this.#pool = pool;
    this.state = state;
    this.#live = live;
    this.active = live.at(-1)!;
    this.#isDurable = isDurable;
    this.#lastNonClaim = { sequence: state.sequence, crc: state.crc };
    this.written = state.sequence;
  }

  get bytes(): number {
    return this.#live.reduce((sum, segment) => sum + segment.end, 0);
  }

  get closed(): boolean {
    return this.#live.length === 0;
  }

  /** Whether everything but claims is synced. */
  get isSynced(): boolean {
    return this.state.synced >= this.#lastNonClaim.sequence;
  }

  /** Whether the last record is a claim. */
  get isClaimed(): boolean {
    return this.state.sequence !== this.#lastNonClaim.sequence;
  }

  fits(bytes: number): boolean {
    const { end, file } = this.active;
    return end + bytes + tailBytes(this.#pool) <= file.bytes;
  }

  /**
   * Switches to a new segment. Everything but claims must be synced. The opening record replaces an
   * unsynced claim.
   */
  roll(file: SegmentFile): void {
    const { state } = this;
    const before = this.active;
    if (state.sequence > state.synced) {
      state.sequence = this.#lastNonClaim.sequence;
      state.crc = this.#lastNonClaim.crc;
      before.end -= CLAIM_BYTES + this.#pool.overhead(before.key);
      this.written = state.sequence;
    }
    this.#seals.push({ segment: before, state: { ...state } });
    state.generation++;
    state.segmentBytes = file.bytes;
    this.active = { file, generation: state.generation, key: this.#pool.key, end: 0, maxIndex: 0 };
    this.#live.push(this.active);
    this.#buffer.begin(state.nextIndex);
    this.#buffer.finish(state, RECORD_OPENS);
    this.#pool.prepare();
  }

  /** Makes sure that no bytes of the segments before the active one outlast them. */
  eraseOlder(): void {
    this.#erasesBefore = this.active.generation;
    this.#pool.discardRecycled();
    this.#pool.prepare();
  }

  get hasOldFiles(): boolean {
    return (this.#live[0]?.generation ?? Infinity) < this.#erasesBefore;
  }

  /** Encodes a batch for `flush`; false when there is nothing to write. */
  encode(batch: readonly LogChange[]): boolean {
    const buffer = this.#buffer;
    this.mustSync = false;
    for (const change of batch) {
      if (change.write !== null) this.#encodeAppend(change.write);
      else this.#encodeControl(change);
    }
    if (buffer.open) buffer.finish(this.state);
    // A commit hint alone is written with the next record.
    if (buffer.empty) return false;
    this.#takeBuffer();
    this.#lastNonClaim.sequence = this.state.sequence;
    this.#lastNonClaim.crc = this.state.crc;
    return true;
  }

  #takeBuffer(): void {
    const pieces = this.#buffer.pieces();
    pieces[0] = this.#pool.stored(this.active, pieces[0]!);
    this.#unwritten = pieces;
  }

  /** Writes up to one slice of the encoded batch. Returns true when all of it is written. */
  flush(): boolean {
    const { active } = this;
    const pieces = this.#unwritten;
    for (let left = this.#sliceBytes; pieces.length > 0;) {
      if (left === 0) return false;
      const piece = pieces[0]!;
      const part = piece.length > left ? piece.subarray(0, left) : piece;
      if (part.length > 0) writeFully(active.file.handle, part, active.end);
      active.end += part.length;
      left -= part.length;
      if (part === piece) pieces.shift();
      else pieces[0] = piece.subarray(part.length);
    }
    this.written = this.state.sequence;
    this.#buffer.clear();
    return true;
  }

  #encodeAppend(write: StorageWrite): void {
    const { hardState, entries } = write;
    const { state } = this;
    const buffer = this.#buffer;
    const first = entries[0]?.index ?? state.nextIndex;
    if (buffer.open && first !== state.nextIndex) buffer.finish(state);
    if (this.#isDurable && write.mustSync) this.mustSync = true;
    if (hardState !== null) {
      if (hardState.term !== state.term || hardState.vote !== state.vote) {
        // Synced in every mode, because a replica that loses its vote could vote twice (rule E1).
        this.mustSync = true;
        if (!buffer.open) buffer.begin(first);
      }
      state.term = hardState.term;
      state.vote = hardState.vote;
      state.commit = hardState.commit;
    }
    if (entries.length === 0) return;
    if (!buffer.open) buffer.begin(first);
    for (const entry of entries) buffer.add(entry.bytes);
    state.nextIndex = first + entries.length;
    const { active } = this;
    active.maxIndex = Math.max(active.maxIndex, state.nextIndex - 1);
  }

  #encodeControl(change: LogChange): void {
    const { state } = this;
    const buffer = this.#buffer;
    this.mustSync = true;
    if (change.kind === 'reset') {
      if (buffer.open) buffer.finish(state);
      state.nextIndex = change.index + 1;
      for (const segment of this.#live) segment.maxIndex = 0;
    }
    if (change.kind !== 'close') {
      if (change.kind !== 'roll' && change.index >= state.compactedIndex) {
        state.compactedIndex = change.index;
        state.compactedTerm = change.term;
      }
      const needed = this.#live.find((segment) => segment.maxIndex > state.compactedIndex);
      state.oldestGeneration = (needed ?? this.active).generation;
      this.#release = { sequence: state.sequence + 1, oldest: state.oldestGeneration };
    }
    if (!buffer.open) buffer.begin(state.nextIndex);
  }

  /**
   * Records a sync up to record `through`. Recycles compacted segments, unless another sync may
   * still be using them (`isSyncing`).
   */
  synced(through: number, isSyncing: boolean): void {
    const { state } = this;
    state.synced = Math.max(state.synced, through);
    while (this.#seals.length > 0 && this.#seals[0]!.state.sequence < state.synced) {
      writeSeal(this.#seals.shift()!, this.#pool);
    }
    if (state.synced < this.#release.sequence || isSyncing) return;
    while (this.#live[0]!.generation < this.#release.oldest) {
      const { file, generation, key } = this.#live.shift()!;
      if (generation < this.#erasesBefore || key !== this.#pool.key) this.#pool.discard(file);
      else this.#pool.recycle(file);
    }
  }

  /**
   * Writes a claim if everything is synced and the last record is not one already. Does not sync.
   */
  claim(): void {
    if (this.isClaimed || !this.isSynced) return;
    const { active } = this;
    if (active.end + CLAIM_BYTES + this.#pool.overhead(active.key) > active.file.bytes) return;
    this.#buffer.begin(this.state.nextIndex);
    this.#buffer.finish(this.state);
    this.#takeBuffer();
    this.flush();
  }

  /** Writes a zero after the last record, because a sync without changes may never reach the disk. */
  touch(): void {
    const { file, end } = this.active;
    if (end < file.bytes) writeFully(file.handle, new Uint8Array(1), end);
  }

  close(): void {
    for (const { file } of this.#live) file.handle.close();
    this.#live = [];
  }
}
