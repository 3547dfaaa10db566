/**
 * Collects the records of a batch in a reusable buffer, so that the batch takes one write call.
 * Large entries are referenced instead of copied.
 */
import { LOG_BUFFER_KEEP_BYTES } from '../limits.ts';
import { alignRecord, digestEntry, RECORD_HEADER_BYTES, writeHeader } from './record.ts';

/** The log's current state, which every record header repeats. */
export interface LogState {
  salt: number;
  segmentBytes: number;
  generation: number;
  /** Sequence number and header CRC of the last record. */
  sequence: number;
  crc: number;
  /** Last sequence number known to be synced. */
  synced: number;
  term: number;
  vote: number;
  commit: number;
  compactedIndex: number;
  compactedTerm: number;
  /** Index that the next entry will have. */
  nextIndex: number;
  /** Oldest generation still needed. */
  oldestGeneration: number;
}

/** The state of a log without records. */
export function newLogState(salt: number, segmentBytes: number): LogState {
  return {
    salt,
    segmentBytes,
    generation: 1,
    sequence: 0,
    crc: 0,
    synced: 0,
    term: 0,
    vote: 0,
    commit: 0,
    compactedIndex: 0,
    compactedTerm: 0,
    nextIndex: 1,
    oldestGeneration: 1,
  };
}

/** Call `begin`, `add` for each entry and `finish` for each record, then `pieces` and `clear`. */
export class BatchBuffer {
  /** Whether a record was begun and is not finished yet. */
  open = false;
  empty = true;
  #buffer: Uint8Array = new Uint8Array(16 * 1024);
  #length = 0;
  /** Uncopied entries, with the buffer offsets at which they belong. */
  readonly #large: { readonly at: number; readonly entry: Uint8Array }[] = [];
  #largeBytes = 0;
  #start = 0;
  #largeBefore = 0;
  #count = 0;
  #digest = 0;
  #firstIndex = 0;
  readonly #largest: number;

  /** Entries larger than `largest` bytes are not copied. */
  constructor(largest: number = Number.POSITIVE_INFINITY) {
    this.#largest = largest;
  }

  /** Starts a record whose first entry (or next one, without entries) has `firstIndex`. */
  begin(firstIndex: number): void {
    this.#reserve(RECORD_HEADER_BYTES);
    this.#start = this.#length;
    this.#largeBefore = this.#largeBytes;
    this.#length += RECORD_HEADER_BYTES;
    this.#count = 0;
    this.#digest = 0;
    this.#firstIndex = firstIndex;
    this.open = true;
    this.empty = false;
  }

  add(entry: Uint8Array): void {
    if (entry.length > this.#largest) {
      this.#large.push({ at: this.#length, entry });
      this.#largeBytes += entry.length;
    } else {
      this.#reserve(entry.length);
      this.#buffer.set(entry, this.#length);
      this.#length += entry.length;
    }
    this.#count++;
    this.#digest = digestEntry(this.#digest, entry);
  }

  /** Writes the record's header from `state`, and advances `state.sequence` and `state.crc`. */
  finish(state: LogState, flags = 0): void {
    const bytes = this.#length - this.#start + this.#largeBytes - this.#largeBefore;
    const length = alignRecord(bytes);
    const end = this.#length + length - bytes;
    this.#reserve(length - bytes);
    for (let at = this.#length; at < end; at++) this.#buffer[at] = 0;
    this.#length = end;
    state.sequence++;
    state.crc = writeHeader(this.#buffer, this.#start, {
      crc: 0,
      length,
      digest: this.#digest,
      previousCrc: state.crc,
      count: this.#count,
      flags,
      salt: state.salt,
      segmentBytes: state.segmentBytes,
      generation: state.generation,
      sequence: state.sequence,
      syncedThrough: state.synced,
      firstIndex: this.#firstIndex,
      term: state.term,
      vote: state.vote,
      commit: state.commit,
      compactedIndex: state.compactedIndex,
      compactedTerm: state.compactedTerm,
      oldestGeneration: state.oldestGeneration,
    });
    this.open = false;
  }

  /** The finished records in order, as views that are valid until `clear`. */
  pieces(): Uint8Array[] {
    const pieces: Uint8Array[] = [];
    let from = 0;
    for (const { at, entry } of this.#large) {
      pieces.push(this.#buffer.subarray(from, at), entry);
      from = at;
    }
    pieces.push(this.#buffer.subarray(from, this.#length));
    return pieces;
  }

  /** Also shrinks the buffer after an unusually large batch. */
  clear(): void {
    this.#length = 0;
    if (this.#large.length > 0) this.#large.length = 0;
    this.#largeBytes = 0;
    this.empty = true;
    this.open = false;
    if (this.#buffer.length > LOG_BUFFER_KEEP_BYTES) {
      this.#buffer = new Uint8Array(LOG_BUFFER_KEEP_BYTES);
    }
  }

  #reserve(count: number): void {
    const need = this.#length + count;
    if (need <= this.#buffer.length) return;
    const grown = new Uint8Array(Math.max(need, this.#buffer.length * 2));
    grown.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = grown;
  }
}
