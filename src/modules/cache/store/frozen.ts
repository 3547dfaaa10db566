/** The entries of caches as they were at one moment, whatever is written while they are read, and their bytes in snapshots and checkpoints. */
import type { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import { EncodedContent } from '../encoded.ts';
import type { Segment } from './segment.ts';

/** An entry as it is read back. */
export interface WrittenEntry {
  readonly cache: string;
  readonly key: string;
  readonly value: EncodedContent;
  readonly stamp: number;
  readonly version: number;
  readonly endsAt: number;
  readonly bodyBytes: number;
}

// Bits of the byte that begins an entry; 0 ends a list of them.
const ENTRY = 1;
/** The name of its cache follows, since it is not that of the entry before. */
const NAMED = 2;
const ENDS = 4;
/** The version follows the stamp. Only at feature level 3 and above. */
const TOUCHED = 8;

/** It needs no release. */
export class FrozenEntries {
  readonly segments: readonly Segment[];
  readonly epoch: number;
  /** The one that was given last. */
  readonly version: number;

  constructor(segments: readonly Segment[], epoch: number, version: number) {
    this.segments = segments;
    this.epoch = epoch;
    this.version = version;
  }

  /** Where the entries of that moment begin in a segment. */
  within(segment: Segment): number[] {
    const found: number[] = [];
    for (let at = 0; at < segment.length; at = segment.next(at))
      if (segment.stamp(at) <= this.version && segment.holds(at, this.epoch)) found.push(at);
    return found;
  }

  /** Appends those of a segment. */
  write(out: ByteWriter, segment: Segment): void {
    let named = '';
    for (const at of this.within(segment)) {
      const { name } = segment.shelf(at);
      const endsAt = segment.endsAt(at);
      const bodyBytes = segment.bodyBytes(at);
      const touched = segment.isTouched(at) ? TOUCHED : 0;
      out.u8(ENTRY | (name === named ? 0 : NAMED) | (endsAt === Infinity ? 0 : ENDS) | touched);
      if (name !== named) out.text(name);
      named = name;
      if (endsAt !== Infinity) out.f64(endsAt);
      out.uint(segment.stamp(at));
      if (touched) out.uint(segment.version(at));
      out.reserve(bodyBytes);
      segment.copyBody(at, out.bytes, out.length);
      out.length += bodyBytes;
    }
    out.u8(0);
  }
}

/** The opposite of `write`. */
export function* readEntries(input: ByteReader): Generator<WrittenEntry> {
  let cache = '';
  for (let flags = input.u8(); flags !== 0; flags = input.u8()) {
    if (flags & NAMED) cache = input.wholeText();
    const endsAt = flags & ENDS ? input.f64() : Infinity;
    const stamp = input.uint();
    const version = flags & TOUCHED ? input.uint() : stamp;
    const start = input.at;
    const key = input.wholeText();
    const value = new EncodedContent(input);
    yield { cache, key, value, stamp, version, endsAt, bodyBytes: input.at - start };
  }
}
