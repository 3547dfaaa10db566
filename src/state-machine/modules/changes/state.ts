/** The change feed in the state machine: its read operation, records and eviction. */

import { foldCase } from '../../../sql/names.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import { type BlockRow, CHANGES } from '../../../wire/modules/changes/operations.ts';
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import { positionAt, resolvePosition, seriesValues } from '../../history/numbering.ts';
import type { ClusterSettings } from '../../settings/settings.ts';
import { waitIn } from '../arguments.ts';
import {
  type ModuleResult,
  type Operate,
  type OperationContext,
  type RecordModule,
  rowsResult,
} from '../contract.ts';
import type { RecordOrder } from '../records.ts';
import { positionIn } from '../topics/reads.ts';
import { FeedView } from './feed-view.ts';
import {
  emptySegment,
  HEAD,
  readSegment,
  type Segment,
  segmentKey,
  writeSegment,
} from './segments.ts';

/**
 * A listener of idle tables is advanced after this share of the retention, so that its position
 * does not expire.
 */
const QUIET_SHARE = 1 / 8;
/** Length of the JSON list of tables. */
const MAX_TABLES_LENGTH = 16_384;

const COLUMNS: ModuleResult['columns'] = [
  'reached',
  'index',
  'first',
  'had',
  'time',
  'more',
  'body',
].map((name) => ({ name, decltype: null }));

const read: Operate<Segment> = ([asked = null, named = null, given, kind]) => {
  positionIn(asked);
  const tables = tablesIn(named);
  const waitMs = waitIn(given);
  return (records, at) => {
    const index = positionAt(at);
    const { changeMs, changeBytes } = at.settings;
    if (changeMs === 0) throw feedIsOff();
    const after = asked === null ? null : resolvePosition(asked as string, kind, at);
    const from = positionIn(after);
    const view = new FeedView(records, tables);
    // A lagging replica must not move a listener backwards.
    const end = from === null || from.index <= index ? String(index) : String(after);
    if (from === null) return result([], end, at);
    const { rows, reached = end, passed } = view.pageAfter(from);
    const quietBytes = changeBytes * QUIET_SHARE - passed;
    const waits = waitMs > 0 && rows.length === 0 && reached === end && quietBytes >= 0;
    if (!waits) return result(rows, reached, at);
    return {
      ...result([], end, at),
      waitMs: Math.min(waitMs, Math.max(100, changeMs * QUIET_SHARE)),
      waitsFor: HEAD,
      isOver: view.watch(quietBytes),
    };
  };
};

/** Parses a JSON list into folded names. Null means all tables. Throws `BAD_REQUEST`. */
export function tablesIn(json: BoundValue): Set<string> | null {
  if (json === null) return null;
  try {
    const isShort = typeof json === 'string' && json.length <= MAX_TABLES_LENGTH;
    const names: string[] = isShort ? JSON.parse(json) : [];
    if (names.length > 0 && !names.includes('')) return new Set(names.map(foldCase));
  } catch {
    // Not a list of strings.
  }
  throw badRequest(`tables is a list of one or more names, ${MAX_TABLES_LENGTH} characters in all`);
}

export function feedIsOff(): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', 'the change feed is off', {
    hint: 'set the cluster setting changeMs to how long changes are kept, such as 86400000 for a day',
  });
}

function result(blocks: readonly BlockRow[], reached: string, at: OperationContext): ModuleResult {
  const [start = null, offset = null] = seriesValues(at.numbering);
  const rows = [...blocks, [reached, start, offset, null, null, null, null]] as SqlValue[][];
  return rowsResult(COLUMNS, rows);
}

/**
 * Evicts the oldest segments when the feed exceeds `changeBytes`. The newest segment is never
 * evicted.
 */
class FeedOrder implements RecordOrder<Segment> {
  readonly #finished = new Set<number>();
  #first = 0;
  #floor = 0;
  #bytes = 0;
  #evictions = 0;

  added(key: string, { number, floor, length }: Segment): void {
    this.#bytes += length;
    if (key === HEAD) this.#floor = floor;
    else if (this.#finished.add(number).size === 1) this.#first = number;
  }

  removed(key: string, { number, length }: Segment): void {
    this.#bytes -= length;
    if (key === HEAD) return;
    this.#finished.delete(number);
    while (this.#finished.size > 0 && !this.#finished.has(this.#first)) this.#first++;
  }

  rank({ number }: Segment): number {
    return number;
  }

  nextEviction({ changeBytes }: ClusterSettings): string | undefined {
    const mustEvict = this.#first < this.#floor || this.#bytes > changeBytes;
    return mustEvict && this.#finished.size > 0 ? segmentKey(this.#first) : undefined;
  }

  evicted(): undefined {
    if (this.#first >= this.#floor) this.#evictions++;
  }

  stats(): { readonly [name: string]: number } {
    return { change_bytes: this.#bytes, change_evictions_total: this.#evictions };
  }
}

export const changes: RecordModule<Segment> = {
  section: 'changes',
  order: () => new FeedOrder(),
  write: writeSegment,
  read: readSegment,
  checksum: ({ checksum, index }) => (checksum ^ index) >>> 0,
  endsAt: ({ length, endsAt }) => (length === 0 ? Infinity : endsAt),
  successor: (segment, _now, key) => (key === HEAD ? emptySegment(segment) : undefined),
  operations: { [CHANGES.name]: read },
};
