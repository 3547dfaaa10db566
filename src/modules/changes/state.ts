/**
 * How much of the change feed a listener gets at a time, when one that waits is woken, and when it is told that it missed changes. How the
 * feed stands in checkpoints.
 */
import type { ActingModule, ModuleAnswer, Operate } from '../../state-machine/module.ts';
import type { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { BoundValue, SqlValue } from '../../wire/value.ts';
import { foldedName } from './format.ts';
import { type BlockRow, CHANGES } from './operations.ts';
import {
  blockKey,
  type FeedHead,
  FeedOrder,
  type FeedRecord,
  HEAD,
  type KeptBlock,
  type Position,
  weightOf,
} from './order.ts';

/** Version of the encoding. */
const FEED_VERSION = 1;
/** A page ends with the block that reaches so many bytes, or when so many blocks were looked at. */
const PAGE_BYTES = 32 * 1024;
const PAGE_BLOCKS = 1000;
/** Who waits for quiet tables is told how far the feed is after this share of the retention, so that it does not fall behind it. */
const QUIET_SHARE = 1 / 8;
/** Longest list of tables, as JSON. */
const MAX_TABLES_LENGTH = 16_384;

const COLUMNS: ModuleAnswer['columns'] = [
  'reached',
  'index',
  'first',
  'had',
  'time',
  'more',
  'body',
].map((name) => ({ name, decltype: null }));

/** The feed as one listener sees it. */
interface View {
  block(number: number): KeptBlock | undefined;
  wants(block: KeptBlock): boolean;
  head(): FeedHead;
}

interface Page {
  readonly rows: readonly BlockRow[];
  /** The weight of all blocks that were looked at. */
  readonly passed: number;
  /** Absent at the end of the feed. */
  readonly reached?: string;
}

const read: Operate<FeedRecord> = ([after = null, named = null, given]) => {
  const from = after === null ? null : positionIn(after);
  const tables = tablesIn(named);
  const waitMs = (given ?? 0) as number;
  if (!Number.isSafeInteger(waitMs) || waitMs < 0) throw badRequest('waitMs is 0 or more');
  return (records, { index, settings: { changeMs, changeBytes } }) => {
    if (changeMs === 0) throw feedIsOff();
    const view: View = {
      block: (number) => records.get(blockKey(number)) as KeptBlock | undefined,
      wants: (block) => tables === null || block.tables.some((name) => tables.has(name)),
      head: () => records.get(HEAD) as FeedHead,
    };
    // A replica that is behind must not take a listener back.
    const end = from === null || from.index <= index ? String(index) : String(after);
    if (from === null) return answer([], end);
    const { rows, reached = end, passed } = pageBehind(view, from);
    const quietBytes = changeBytes * QUIET_SHARE - passed;
    const waits = waitMs > 0 && rows.length === 0 && reached === end && quietBytes >= 0;
    if (!waits) return answer(rows, reached);
    return {
      ...answer([], end),
      waitMs: Math.min(waitMs, Math.max(100, changeMs * QUIET_SHARE)),
      waitsFor: HEAD,
      isOver: watchFor(view, quietBytes),
    };
  };
};

/** Reads `12.3` for one who has had three events of entry 12, or `12` for all of them. Throws `BAD_REQUEST`. */
export function positionIn(after: BoundValue): Position {
  const found = typeof after === 'string' && /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(after);
  if (!found) throw badRequest('after is the id of an event, or an index of the log');
  return { index: Number(found[1]), part: Number(found[2] ?? Infinity) };
}

/** Folded names, out of their JSON; null for all tables. Throws `BAD_REQUEST`. */
export function tablesIn(json: BoundValue): Set<string> | null {
  if (json === null) return null;
  try {
    const isShort = typeof json === 'string' && json.length <= MAX_TABLES_LENGTH;
    const names: string[] = isShort ? JSON.parse(json) : [];
    if (names.length > 0 && !names.includes('')) return new Set(names.map(foldedName));
  } catch {
    // It is no list of texts.
  }
  throw badRequest(`tables is a list of one or more names, ${MAX_TABLES_LENGTH} characters in all`);
}

/** What everybody is told who needs the feed while there is none. */
export function feedIsOff(): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', 'the change feed is off', {
    hint: 'set the cluster setting changeMs to how long changes are kept, such as 86400000 for a day',
  });
}

function answer(blocks: readonly BlockRow[], reached: string): ModuleAnswer {
  const rows = [...blocks, [reached, null, null, null, null, null, null]] as SqlValue[][];
  return { rowsAffected: 0, lastInsertRowid: 0, columns: COLUMNS, rows };
}

/** Throws `INDEX_GONE` when some of what stands behind `from` is not kept. */
function pageBehind(view: View, from: Position): Page {
  const head = view.head();
  if (!isBehind(head, from)) return { rows: [], passed: 0 };
  const first = firstBehind(view, from);
  const oldest = view.block(first)?.before ?? head;
  // Nobody has seen anything at 0: there it begins with what is kept.
  if (from.index > 0 && isBehind(oldest, from)) throw missed(from, oldest);
  const rows: BlockRow[] = [];
  let passed = 0;
  for (let number = first, bytes = 0; number <= head.last; number++) {
    const block = view.block(number)!;
    const { index, part, events, time, body, before } = block;
    if (bytes >= PAGE_BYTES || number - first === PAGE_BLOCKS) {
      return { rows, passed, reached: `${before.index}.${before.part}` };
    }
    passed += weightOf(block);
    if (!view.wants(block)) continue;
    const had = index === from.index ? from.part : 0;
    rows.push([null, index, part - events + 1, had, time, Number(goesOn(view, number)), body]);
    bytes += body.length;
  }
  return { rows, passed };
}

/** The number of the first block that is kept and has events behind `from`; one more than the last for none. */
function firstBehind(view: View, from: Position): number {
  const { floor, last } = view.head();
  let [low, high] = [floor + 1, last + 1];
  // Most listeners lack the last one only.
  for (let middle = Math.max(low, last - 1); low < high; middle = Math.floor((low + high) / 2)) {
    const block = view.block(middle);
    if (block !== undefined && isBehind(block, from)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Whether the listener gets another piece of the transaction of this block. */
function goesOn(view: View, number: number): boolean {
  for (let next = number; view.block(next)!.more; ) {
    if (view.wants(view.block(++next)!)) return true;
  }
  return false;
}

/** Tells whether there is something for the listener since now, or `mostBytes` for others. It looks at each block once. */
function watchFor(view: View, mostBytes: number): () => boolean {
  let { last: seen } = view.head();
  let bytes = 0;
  return () => {
    const { last, isOn } = view.head();
    while (seen < last) {
      const block = view.block(++seen);
      if (block === undefined || view.wants(block)) return true;
      bytes += weightOf(block);
    }
    return !isOn || bytes > mostBytes;
  };
}

function isBehind(one: Position, other: Position): boolean {
  return one.index === other.index ? one.part > other.part : one.index > other.index;
}

function missed(from: Position, oldest: Position): QuorliteError {
  const what = `changes behind index ${from.index} are gone: the oldest index to go on after is ${oldest.index}`;
  return new QuorliteError('INDEX_GONE', what, {
    hint: 'read the tables again and go on after the index of that read, or after 0 for what is kept',
  });
}

/** See the file's comment. */
export const changes: ActingModule<FeedRecord> = {
  section: 'changes',
  order: () => new FeedOrder(),
  write: writeRecord,
  read: readRecord,
  endsAt: (record) => ('last' in record ? Infinity : record.endsAt),
  operations: { [CHANGES.name]: read },
};

function writeRecord(out: ByteWriter, record: FeedRecord): void {
  out.u8(FEED_VERSION);
  out.uint(record.index);
  out.uint(record.part);
  out.f64(record.endsAt);
  out.u8(Number('last' in record));
  if ('last' in record) {
    out.uint(record.last);
    out.uint(record.floor);
    out.u8(Number(record.isOn));
    return;
  }
  out.uint(record.before.index);
  out.uint(record.before.part);
  out.f64(record.time);
  out.uint(record.events);
  out.u8(Number(record.more));
  out.uint(record.tables.length);
  for (const name of record.tables) out.text(name);
  out.blob(record.body);
}

function readRecord(input: ByteReader): FeedRecord {
  const version = input.u8();
  if (version !== FEED_VERSION) {
    throw new QuorliteError('CORRUPT', `the change feed has the unknown format version ${version}`);
  }
  const [index, part, endsAt] = [input.uint(), input.uint(), input.f64()];
  if (input.u8() === 1) {
    return { index, part, endsAt, last: input.uint(), floor: input.uint(), isOn: input.u8() === 1 };
  }
  return {
    index,
    part,
    endsAt,
    before: { index: input.uint(), part: input.uint() },
    time: input.f64(),
    events: input.uint(),
    more: input.u8() === 1,
    tables: Array.from({ length: input.uint() }, () => input.wholeText()),
    body: new Uint8Array(input.blob()),
  };
}
