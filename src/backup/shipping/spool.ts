/**
 * The applied entries that are not yet backed up. The newest `backup.spoolBytes` are in memory, with their state hashes.
 * Older ones are read from the spool's files or the Raft log. Every member has a spool, so that a new leader can
 * continue without a gap.
 */
import type { Node } from '../../node/node.ts';
import { must } from '../../util/assert.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { type Entry, EntryKind, entryPayload, type LogIndex } from '../../wire/entry.ts';
import { join } from '../bytes.ts';
import {
  crcOf,
  type LogRecord,
  type Piece,
  readRecord,
  skipRecord,
  writeRecord,
} from '../format/log.ts';
import type { Position } from '../format/object.ts';
import type { Bytes } from '../stores/contract.ts';
import type { SpoolFiles } from './spool-files.ts';

/** Maximum uncompressed size of a piece, unless it is a single entry. */
export const PIECE_BYTES: number = 2 * 1024 * 1024;
const CHUNK_BYTES = 64 * 1024;
/** Upper bound on a record's size apart from its entry and hash. */
const FRAMING_BYTES = 24;

/** Consecutive records. They are copied, because an entry may be a view of a much larger buffer. */
interface Chunk {
  readonly first: LogIndex;
  readonly out: ByteWriter;
  end: Position;
}

/** An entry, and the log's clock after it. */
type Moment = Pick<Piece['header'], 'index' | 'wall'>;

export class Spool {
  readonly files: SpoolFiles;
  /** The checkpoint that the node started from. */
  readonly start: Moment;
  readonly #maxBytes: number;
  readonly #node: Node;
  readonly #chunks: Chunk[] = [];
  last: LogIndex;
  /** The last entry that is known to need no upload; 0 until the store or a leader has reported one. */
  uploaded: LogIndex = 0;
  /** Allocated memory. */
  bytes = 0;

  constructor(maxBytes: number, node: Node, files: SpoolFiles) {
    const { applied, wall } = node.replica.stateMachine;
    this.#maxBytes = maxBytes;
    this.#node = node;
    this.files = files;
    this.start = { index: applied.index, wall };
    this.last = applied.index;
  }

  add(record: LogRecord): void {
    const { entry, wall, hash } = record;
    const end = { index: entry.index, wall, crc: crcOf(entry.bytes) };
    const size = entry.bytes.length + hash.length + FRAMING_BYTES;
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.out.length + size > chunk.out.bytes.length) {
      chunk = { first: entry.index, out: new ByteWriter(Math.max(size, CHUNK_BYTES)), end };
      this.bytes += chunk.out.bytes.length;
      while (this.bytes > this.#maxBytes && this.#chunks.length > 0) this.#dropOldest();
      this.#chunks.push(chunk);
    }
    writeRecord(chunk.out, record);
    chunk.end = end;
    this.last = entry.index;
  }

  skipTo(index: LogIndex): void {
    while (this.#chunks.length > 0) this.#dropOldest();
    this.last = index;
  }

  /** Drops shipped entries. `index` stays, to match a chain's end against this history. */
  markUploaded(index: LogIndex): void {
    this.uploaded = Math.max(this.uploaded, index);
    while (this.#chunks.length > 0 && this.#chunks[0]!.end.index < index) this.#dropOldest();
  }

  #dropOldest(): void {
    this.bytes -= this.#chunks.shift()!.out.bytes.length;
  }

  /** Returns the checksum of an applied entry; null if the entry is not available. */
  crcAt(index: LogIndex): number | null {
    if (index > this.last) return null;
    if (index >= this.#first) {
      return crcOf(new ByteReader(recordsFrom(this.#chunksFrom(index)[0]!, index)).blob());
    }
    const { uploaded } = this.#node.identity;
    if (index === uploaded?.index) return uploaded.crc;
    const [record] = this.#stored(index, 1);
    return record === undefined ? null : crcOf(record.entry.bytes);
  }

  /** The entries must be in the log. The clock before them is unknown here, and is filled in when the file is read. */
  pieceForFile(first: LogIndex, last: LogIndex): Piece {
    const { bytes } = must(this.pieceAfter({ index: first - 1, wall: 0 }, PIECE_BYTES));
    return must(pieceOf(recordsIn(bytes, first, last), 0, Infinity));
  }

  /** `end` must precede `last`. Returns null if the next entry is gone. */
  pieceAfter(end: Moment, maxBytes: number): Piece | null {
    const first = end.index + 1;
    if (first < this.#first) return pieceOf(this.#stored(first, maxBytes), end.wall, maxBytes);
    const parts: Uint8Array[] = [];
    let bytes = 0;
    let reached = this.#chunks[0]!.end;
    for (const chunk of this.#chunksFrom(first)) {
      if (bytes > 0 && bytes + chunk.out.length > maxBytes) break;
      parts.push(recordsFrom(chunk, first));
      reached = chunk.end;
      bytes += chunk.out.length;
    }
    return {
      header: { first, ...reached },
      bytes: parts.length > 1 ? join(parts) : (parts[0] as Bytes),
    };
  }

  get #first(): LogIndex {
    return this.#chunks[0]?.first ?? this.last + 1;
  }

  #chunksFrom(index: LogIndex): Chunk[] {
    return this.#chunks.filter(({ end }) => end.index >= index);
  }

  /** The records from `first` on that are not in memory. Files come first, because the log has no hashes. */
  #stored(first: LogIndex, maxBytes: number): Iterable<LogRecord> {
    const { raft } = this.#node.replica;
    const last = this.#first - 1;
    const spooled = this.files.read(first);
    if (spooled !== null) return recordsIn(spooled, first, last);
    if (first < raft.firstIndex) return [];
    return raft.entries(first, last, maxBytes).map((entry) => ({ entry, wall: 0, hash: '' }));
  }
}

function* recordsIn(bytes: Uint8Array, first: LogIndex, last: LogIndex): Generator<LogRecord> {
  for (const input = new ByteReader(bytes); input.remaining > 0;) {
    const record = readRecord(input);
    if (record.entry.index > last) return;
    if (record.entry.index >= first) yield record;
  }
}

function recordsFrom({ first, out }: Chunk, index: LogIndex): Uint8Array {
  const input = new ByteReader(out.view());
  for (let at = first; at < index; at++) skipRecord(input);
  return input.raw(input.remaining);
}

/** A record without a hash gets its clock here. The next known hash covers it. */
function pieceOf(records: Iterable<LogRecord>, wallBefore: number, maxBytes: number): Piece | null {
  const out = new ByteWriter();
  let first: LogIndex = 0;
  let last: Entry | undefined;
  let wall = wallBefore;
  for (const record of records) {
    const { entry, hash } = record;
    if (last !== undefined && out.length + entry.bytes.length > maxBytes) break;
    if (hash !== '') wall = record.wall;
    else if (entry.kind === EntryKind.commands) wall = new ByteReader(entryPayload(entry)).f64();
    writeRecord(out, { entry, wall, hash });
    first ||= entry.index;
    last = entry;
  }
  if (last === undefined) return null;
  const header = { first, index: last.index, wall, crc: crcOf(last.bytes) };
  return { header, bytes: out.view() as Bytes };
}
