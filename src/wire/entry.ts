/**
 * Format of a log entry, on disk and on the network. The leader encodes it once. The same bytes are
 * written, sent and applied, so the checksum protects them from proposal to apply.
 *
 * Record, little-endian:
 *
 *     0  u32  length of the whole record, header included
 *     4  u32  CRC-32C of bytes [8, length)
 *     8  u53  term
 *    16  u53  index
 *    24  u8   kind
 *    25  u8   flags
 *    26  u16  format version
 *    28  u32  reserved, 0
 *    32  …    payload
 */
import { assert } from '../util/assert.ts';
import { crc32c } from '../util/crc32c.ts';
import { QuorliteError } from '../util/error.ts';
import { getU53, setU53 } from './bytes.ts';
import type { Steps } from './long-result.ts';

/** A position in the log; the first entry has index 1. */
export type LogIndex = number;
/** The number of an election period. */
export type Term = number;
/** A participant in consensus: a random 53-bit id, generated with its storage and never reused. */
export type ReplicaId = number;

export const ENTRY_HEADER_BYTES = 32;
/** Version of the record that this release writes. */
export const ENTRY_VERSION = 1;

export const EntryKind = {
  /** The no-op with which a leader starts its term. */
  empty: 0,
  /** A batch of clients' commands. */
  commands: 1,
  membership: 2,
  /** Raises the feature level above 1. Releases without feature levels stop at this entry. */
  level: 3,
  /** Switches the SQL engine. From feature level 3. */
  engine: 4,
} as const;
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

/** Flag: the entry contains a command marked `slow`. */
export const ENTRY_SLOW = 1;
/** Flag: the leader can try long writes in a thread, so their first attempt should be short. */
export const ENTRY_DEFERS_EARLY = 2;

/** One entry of the log. `bytes` is the whole record and never changes once stamped. */
export interface Entry {
  readonly term: Term;
  readonly index: LogIndex;
  readonly kind: EntryKind;
  readonly bytes: Uint8Array;
}

export function entryPayload(entry: Entry): Uint8Array {
  return entry.bytes.subarray(ENTRY_HEADER_BYTES);
}

export function flagsOfRecord(record: Uint8Array): number {
  return record[25]!;
}

export function entryIsSlow(entry: Entry): boolean {
  return (flagsOfRecord(entry.bytes) & ENTRY_SLOW) !== 0;
}

/**
 * Writes the header and checksum in place, before the payload at `ENTRY_HEADER_BYTES`. The entry
 * takes ownership of `record`.
 */
export function stampEntry(
  record: Uint8Array,
  term: Term,
  index: LogIndex,
  kind: EntryKind,
  flags: number = 0,
): Entry {
  assert(record.length >= ENTRY_HEADER_BYTES, 'a record has room for its header');
  const view = new DataView(record.buffer, record.byteOffset, ENTRY_HEADER_BYTES);
  view.setUint32(0, record.length, true);
  setU53(view, 8, term);
  setU53(view, 16, index);
  view.setUint8(24, kind);
  view.setUint8(25, flags);
  view.setUint16(26, ENTRY_VERSION, true);
  view.setUint32(28, 0, true);
  view.setUint32(4, crc32c(record, 8), true);
  return { term, index, kind, bytes: record };
}

/** Like `stampEntry`, but copies the payload into a new record. */
export function makeEntry(
  term: Term,
  index: LogIndex,
  kind: EntryKind,
  payload: Uint8Array = new Uint8Array(0),
  flags: number = 0,
): Entry {
  const record = new Uint8Array(ENTRY_HEADER_BYTES + payload.length);
  record.set(payload, ENTRY_HEADER_BYTES);
  return stampEntry(record, term, index, kind, flags);
}

/**
 * Reads the record at `at` as a view of `bytes`. Throws `CORRUPT` for an invalid length, version or
 * checksum, and `NOT_SUPPORTED` for an entry kind from a newer release.
 */
export function readEntry(bytes: Uint8Array, at: number = 0): Entry {
  if (bytes.length - at < ENTRY_HEADER_BYTES) throw corrupt('a record is truncated');
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, ENTRY_HEADER_BYTES);
  const length = view.getUint32(0, true);
  if (length < ENTRY_HEADER_BYTES || length > bytes.length - at) {
    throw corrupt(`a record claims ${length} bytes, but only ${bytes.length - at} remain`);
  }
  const version = view.getUint16(26, true);
  const record = bytes.subarray(at, at + length);
  if (view.getUint32(4, true) !== crc32c(record, 8)) throw corrupt('a record fails its checksum');
  if (version !== ENTRY_VERSION) throw corrupt(`a record has format version ${version}`);
  const kind = view.getUint8(24);
  if (kind > EntryKind.engine) {
    throw new QuorliteError('NOT_SUPPORTED', `the log has an entry of the unknown kind ${kind}`, {
      outcome: 'unknown',
      hint: 'a newer release wrote it; upgrade this node',
    });
  }
  return { term: getU53(view, 8), index: getU53(view, 16), kind: kind as EntryKind, bytes: record };
}

/** Verifies the checksum of an entry in memory. */
export function verifyEntry(entry: Entry): boolean {
  const { bytes } = entry;
  const stored = bytes[4]! | (bytes[5]! << 8) | (bytes[6]! << 16) | (bytes[7]! << 24);
  return stored >>> 0 === crc32c(bytes, 8);
}

/** Entries of at least this size should use `verifyInSteps`. */
export const LONG_ENTRY_BYTES: number = 1024 * 1024;

/** Like `verifyEntry`, but yields periodically so that the caller can release the event loop. */
export function* verifyInSteps({ bytes }: Entry): Steps<boolean> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, ENTRY_HEADER_BYTES);
  let sum = 0;
  for (let at = 8; at < bytes.length; at += LONG_ENTRY_BYTES) {
    sum = crc32c(bytes, at, Math.min(at + LONG_ENTRY_BYTES, bytes.length), sum);
    yield;
  }
  return view.getUint32(4, true) === sum;
}

export function corrupt(what: string): QuorliteError {
  return new QuorliteError('CORRUPT', what, { outcome: 'unknown' });
}
