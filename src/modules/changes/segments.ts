/**
 * How the change feed is kept, in memory and in checkpoints: blocks one behind the other in segments, each of which is one record. A record
 * for each block would cost small writes more than their SQL does.
 */
import type { Block } from '../../state-machine/capture/items.ts';
import { ByteReader, type ByteWriter } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { isBehind, type Position } from '../topics/pages.ts';

/** Version of the encoding. */
const FEED_VERSION = 1;
/** Key of the newest segment, which is always there, be it empty. */
export const HEAD = '';

/** A segment, at the position of its last event. Never changed in place, but `bytes` may go on behind `length`. */
export interface Segment extends Position {
  /** From 1 on. Those below `floor` are from before the feed was last turned on or off. */
  readonly number: number;
  readonly floor: number;
  /** Where the event before it stands, or where the feed began; index 0 while the feed is off. */
  readonly before: Position;
  /** Replicated milliseconds; of an empty one, when the one before it ends. */
  readonly endsAt: number;
  readonly bytes: Uint8Array;
  readonly length: number;
  readonly checksum: number;
}

/** A block, at the position of its last event. */
export interface KeptBlock extends Pick<Block, 'events' | 'more'>, Position {
  /** Folded names. */
  readonly tables: readonly string[];
  /** As `format.ts` describes it. */
  readonly body: Uint8Array;
  /** The leader's wall clock. */
  readonly time: number;
}

/** Key of a segment that is full; keys are in the order of numbers. */
export function segmentKey(number: number): string {
  return String(number).padStart(16, '0');
}

/** A segment without blocks, which stands behind a position. */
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

/** Appends a block to the bytes of a segment. */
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

/** The blocks of a segment that have events behind a position. */
export function* blocksOf({ bytes, length }: Segment, from: Position): Generator<KeptBlock> {
  const input = new ByteReader(bytes);
  for (let end = 0; end < length; input.at = end) {
    end = input.u32();
    const index = input.uint();
    const part = input.uint();
    if (!isBehind({ index, part }, from)) continue;
    const [time, events, more] = [input.f64(), input.uint(), input.u8() === 1];
    const tables: string[] = [];
    for (let left = input.uint(); left > 0; left--) tables.push(input.wholeText());
    yield { index, part, time, events, more, tables, body: bytes.subarray(input.at, end) };
  }
}

/** A segment as it stands in a checkpoint. */
export function writeSegment(out: ByteWriter, segment: Segment): void {
  const { index, part, number, floor, before, endsAt, bytes, length, checksum } = segment;
  out.u8(FEED_VERSION);
  for (const one of [index, part, number, floor, before.index, before.part, checksum])
    out.uint(one);
  out.f64(endsAt);
  out.blob(bytes.subarray(0, length));
}

/** The opposite of `writeSegment`. */
export function readSegment(input: ByteReader): Segment {
  const version = input.u8();
  if (version !== FEED_VERSION) {
    throw new QuorliteError('CORRUPT', `the change feed has the unknown format version ${version}`);
  }
  const [index, part, number, floor] = [input.uint(), input.uint(), input.uint(), input.uint()];
  const before = { index: input.uint(), part: input.uint() };
  const [checksum, endsAt, bytes] = [input.uint(), input.f64(), new Uint8Array(input.blob())];
  return { index, part, number, floor, before, endsAt, bytes, length: bytes.length, checksum };
}
