/** Reads the change feed in result pages, wakes waiting listeners, and detects gaps. */

import { QuorliteError } from '../../../util/error.ts';
import type { BlockRow } from '../../../wire/modules/changes/operations.ts';
import type { ModuleRecords } from '../records.ts';
import { type EventPosition, firstOf, isAfter } from '../topics/reads.ts';
import { blocksOf, HEAD, type Segment, type StoredBlock, segmentKey } from './segments.ts';

/**
 * A page closes with the block that reaches `PAGE_BYTES`, or after `PAGE_BLOCKS` scanned blocks.
 */
const PAGE_BYTES = 32 * 1024;
const PAGE_BLOCKS = 2000;
/** Approximate overhead of a block. */
const BLOCK_HEAD_BYTES = 32;

export interface Page {
  readonly rows: readonly BlockRow[];
  /** Size of all scanned blocks. */
  readonly passed: number;
  /** Absent at the end of the feed. */
  readonly reached?: string;
}

/** The feed as seen by a listener of some tables, or of all if `tables` is null. */
export class FeedView {
  readonly #records: Pick<ModuleRecords<Segment>, 'get'>;
  readonly #tables: ReadonlySet<string> | null;

  constructor(records: Pick<ModuleRecords<Segment>, 'get'>, tables: ReadonlySet<string> | null) {
    this.#records = records;
    this.#tables = tables;
  }

  /** Throws `INDEX_GONE` if changes after `from` are no longer retained. */
  pageAfter(from: EventPosition): Page {
    const oldest = this.#firstAfter(from).before;
    // Position 0 means the oldest retained change.
    if (from.index > 0 && isAfter(oldest, from)) throw missed(from, oldest);
    const rows: BlockRow[] = [];
    let [passed, bytes, blocks] = [0, 0, 0];
    for (const block of this.blocksAfter(from)) {
      const { index, part, events, time, body } = block;
      passed += body.length + BLOCK_HEAD_BYTES;
      if (this.#wants(block)) {
        const had = index === from.index ? from.part : 0;
        rows.push([
          null,
          index,
          part - events + 1,
          had,
          time,
          Number(this.#continues(block)),
          body,
        ]);
        bytes += body.length;
      }
      if (bytes >= PAGE_BYTES || ++blocks === PAGE_BLOCKS)
        return { rows, passed, reached: `${index}.${part}` };
    }
    return { rows, passed };
  }

  /**
   * Returns a predicate that becomes true when there are new changes for the listener, or
   * `maxBytes` of others. It scans each block once.
   */
  watch(maxBytes: number): () => boolean {
    let seen = this.#head;
    let bytes = 0;
    return () => {
      if (this.#tables === null || this.#head.index === 0) return true;
      if (isAfter(this.#firstAfter(seen).before, seen)) return true;
      for (const block of this.blocksAfter(seen)) {
        bytes += block.body.length + BLOCK_HEAD_BYTES;
        if (bytes > maxBytes || this.#wants(block)) return true;
      }
      seen = this.#head;
      return false;
    };
  }

  /** All events after this position are retained. */
  get oldest(): EventPosition {
    return this.#firstAfter({ index: 0, part: 0 }).before;
  }

  /** The time of the last event up to a position, or 0 if it is not retained. */
  timeAt(position: EventPosition): number {
    const { before } = this.#firstAfter(position);
    let time = 0;
    for (const block of this.blocksAfter({ index: before.index, part: 0 })) {
      if (isAfter(block, position)) break;
      time = block.time;
    }
    return time;
  }

  get #head(): Segment {
    return this.#records.get(HEAD)!;
  }

  #segment(number: number): Segment | undefined {
    const head = this.#head;
    if (number === head.number) return head;
    return number < head.floor || number > head.number
      ? undefined
      : this.#records.get(segmentKey(number));
  }

  /** The first retained segment with events after `from`, or else the newest. */
  #firstAfter(from: EventPosition): Segment {
    const head = this.#head;
    if (!isAfter(head.before, from)) return head;
    const first = firstOf(head.number - 1, (number) =>
      isAfter(this.#segment(number) ?? from, from),
    );
    return this.#segment(first)!;
  }

  *blocksAfter(from: EventPosition): Generator<StoredBlock> {
    let segment: Segment | undefined = this.#firstAfter(from);
    for (; segment && isAfter(segment, from); segment = this.#segment(segment.number + 1)) {
      yield* blocksOf(segment, from);
    }
  }

  #wants({ tables }: StoredBlock): boolean {
    return tables.some((name) => this.#tables?.has(name) !== false);
  }

  /** Whether the listener will receive another piece of this block's transaction. */
  #continues(block: StoredBlock): boolean {
    for (const next of block.more ? this.blocksAfter(block) : []) {
      if (this.#wants(next)) return true;
      if (!next.more) break;
    }
    return false;
  }
}

function missed(from: EventPosition, oldest: EventPosition): QuorliteError {
  const what = `changes behind index ${from.index} are gone: the oldest index to go on after is ${oldest.index}`;
  return new QuorliteError('INDEX_GONE', what, {
    hint: 'read the tables again and go on after the index of that read, or after 0 for what is kept',
  });
}
