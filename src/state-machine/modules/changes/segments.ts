/**
 * Storage of the change feed, in memory and in checkpoints. Blocks are appended to segments, and
 * each segment is one record. A record per block would cost small writes more than their SQL.
 */

import { ByteReader, type ByteWriter } from '../../../wire/bytes.ts';
import type { Block } from '../../capture/items.ts';
import { requireFormat } from '../../state-module.ts';
import { type EventPosition, isAfter } from '../topics/reads.ts';

const FEED_VERSION = 1;
/** Key of the newest segment, which always exists, even if empty. */
export const HEAD = '';

/**
 * A segment's position is that of its last event. It is immutable, but `bytes` may be appended to
 * beyond `length`.
 */
export interface Segment extends EventPosition {
  /**
   * Starts at 1. Segments below `floor` predate the last time that the feed was turned on or off.
   */
  readonly number: number;
  readonly floor: number;
  /**
   * Position of the preceding event, or of the start of the feed. The index is 0 while the feed is
   * off.
   */
  readonly before: EventPosition;
  /** Expiry time on the replicated clock. An empty segment has that of its predecessor. */
  readonly endsAt: number;
  readonly bytes: Uint8Array;
  readonly length: number;
  readonly checksum: number;
}

/** A stored block. Its position is that of its last event. */
export interface StoredBlock extends Pick<Block, 'events' | 'more'>, EventPosition {
  /** Folded names. */
  readonly tables: readonly string[];
  /** See `format.ts`. */
  readonly body: Uint8Array;
  /** The leader's wall clock. */
  readonly time: number;
}

export function segmentKey(number: number): string {
  return String(number).padStart(16, '0');
}

/** Creates an empty segment that follows the given position. */
export function emptySegment({
  index,
  part,
  number,
  floor,
  endsAt,
}: Omit<Segment, 'before' | 'bytes' | 'length' | 'checksum'>): Segment {
  const before = { index, part };
  return {
    index,
    part,
    number,
    floor,
    before,
    endsAt,
    bytes: new Uint8Array(0),
    length: 0,
    checksum: 0,
  };
}

export function writeBlock(
  out: ByteWriter,
  { events, more, tables, items }: Block,
  index: number,
  part: number,
  time: number,
): void {
  const start = out.length;
  out.u32(0);
  out.uint(index);
  out.uint(part);
  out.f64(time);
  out.uint(events);
  out.u8(Number(more));
  out.uint(tables.length);
  for (const { folded } of tables) out.text(folded);
  out.uint(tables.length);
  for (const { bytes } of tables) out.raw(bytes);
  out.raw(items);
  out.u32At(start, out.length);
}

/** The blocks of a segment that have events after `from`. */
export function* blocksOf({ bytes, length }: Segment, from: EventPosition): Generator<StoredBlock> {
  const input = new ByteReader(bytes);
  for (let end = 0; end < length; input.at = end) {
    end = input.u32();
    const index = input.uint();
    const part = input.uint();
    if (!isAfter({ index, part }, from)) continue;
    const [time, events, more] = [input.f64(), input.uint(), input.u8() === 1];
    const tables: string[] = [];
    for (let left = input.uint(); left > 0; left--) tables.push(input.wholeText());
    yield { index, part, time, events, more, tables, body: bytes.subarray(input.at, end) };
  }
}

export function writeSegment(out: ByteWriter, segment: Segment): void {
  const { index, part, number, floor, before, endsAt, bytes, length, checksum } = segment;
  out.u8(FEED_VERSION);
  for (const one of [index, part, number, floor, before.index, before.part, checksum])
    out.uint(one);
  out.f64(endsAt);
  out.blob(bytes.subarray(0, length));
}

export function readSegment(input: ByteReader): Segment {
  requireFormat(input.u8(), FEED_VERSION, 'the change feed');
  const [index, part, number, floor] = [input.uint(), input.uint(), input.uint(), input.uint()];
  const before = { index: input.uint(), part: input.uint() };
  const [checksum, endsAt, bytes] = [input.uint(), input.f64(), new Uint8Array(input.blob())];
  return { index, part, number, floor, before, endsAt, bytes, length: bytes.length, checksum };
}
