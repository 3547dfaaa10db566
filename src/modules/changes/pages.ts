/** How much of the change feed a listener gets at a time, when one that waits is woken, and when it is told that it missed changes. */
import type { ModuleRecords } from '../../state-machine/module-records.ts';
import { QuorliteError } from '../../wire/error.ts';
import { firstOf, isBehind, type Position } from '../topics/pages.ts';
import type { BlockRow } from './operations.ts';
import { blocksOf, HEAD, type KeptBlock, type Segment, segmentKey } from './segments.ts';

/** A page ends with the block that reaches so many bytes, or when so many blocks were looked at. */
const PAGE_BYTES = 32 * 1024;
const PAGE_BLOCKS = 2000;
/** What a block takes beside its body, about. */
const BLOCK_HEAD_BYTES = 32;

/** Blocks for a listener. */
export interface Page {
  readonly rows: readonly BlockRow[];
  /** Bytes of all blocks that were looked at. */
  readonly passed: number;
  /** Absent at the end of the feed. */
  readonly reached?: string;
}

/** The feed as a listener of some tables sees it; null stands for all. */
export class FeedView {
  readonly #records: Pick<ModuleRecords<Segment>, 'get'>;
  readonly #tables: ReadonlySet<string> | null;

  constructor(records: Pick<ModuleRecords<Segment>, 'get'>, tables: ReadonlySet<string> | null) {
    this.#records = records;
    this.#tables = tables;
  }

  /** Throws `INDEX_GONE` when some of what stands behind `from` is not kept. */
  pageBehind(from: Position): Page {
    const oldest = this.#firstBehind(from).before;
    // Nobody has seen anything at 0: there it begins with what is kept.
    if (from.index > 0 && isBehind(oldest, from)) throw missed(from, oldest);
    const rows: BlockRow[] = [];
    let [passed, bytes, blocks] = [0, 0, 0];
    for (const block of this.#blocksBehind(from)) {
      const { index, part, events, time, body } = block;
      passed += body.length + BLOCK_HEAD_BYTES;
      if (this.#wants(block)) {
        const had = index === from.index ? from.part : 0;
        rows.push([null, index, part - events + 1, had, time, Number(this.#goesOn(block)), body]);
        bytes += body.length;
      }
      if (bytes >= PAGE_BYTES || ++blocks === PAGE_BLOCKS)
        return { rows, passed, reached: `${index}.${part}` };
    }
    return { rows, passed };
  }

  /** Tells whether there is something for the listener since now, or `mostBytes` for others. It looks at each block once. */
  watch(mostBytes: number): () => boolean {
    let seen = this.#head;
    let bytes = 0;
    return () => {
      if (this.#tables === null || this.#head.index === 0) return true;
      if (isBehind(this.#firstBehind(seen).before, seen)) return true;
      for (const block of this.#blocksBehind(seen)) {
        bytes += block.body.length + BLOCK_HEAD_BYTES;
        if (bytes > mostBytes || this.#wants(block)) return true;
      }
      seen = this.#head;
      return false;
    };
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

  /** The first segment that is kept and has events behind `from`, else the newest. */
  #firstBehind(from: Position): Segment {
    const head = this.#head;
    if (!isBehind(head.before, from)) return head;
    const first = firstOf(head.number - 1, (number) =>
      isBehind(this.#segment(number) ?? from, from),
    );
    return this.#segment(first)!;
  }

  *#blocksBehind(from: Position): Generator<KeptBlock> {
    let segment: Segment | undefined = this.#firstBehind(from);
    for (; segment && isBehind(segment, from); segment = this.#segment(segment.number + 1)) {
      yield* blocksOf(segment, from);
    }
  }

  #wants({ tables }: KeptBlock): boolean {
    return tables.some((name) => this.#tables?.has(name) !== false);
  }

  /** Whether the listener gets another piece of the transaction of this block. */
  #goesOn(block: KeptBlock): boolean {
    for (const next of block.more ? this.#blocksBehind(block) : []) {
      if (this.#wants(next)) return true;
      if (!next.more) break;
    }
    return false;
  }
}

function missed(from: Position, oldest: Position): QuorliteError {
  const what = `changes behind index ${from.index} are gone: the oldest index to go on after is ${oldest.index}`;
  return new QuorliteError('INDEX_GONE', what, {
    hint: 'read the tables again and go on after the index of that read, or after 0 for what is kept',
  });
}
