/** What a read of the change feed takes, and how long it waits when there is nothing to tell. */
import type { ActingModule, ModuleAnswer, Operate } from '../../state-machine/module.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { BoundValue, SqlValue } from '../../wire/value.ts';
import { waitIn } from '../arguments.ts';
import { positionIn } from '../topics/pages.ts';
import { foldedName } from './format.ts';
import { type BlockRow, CHANGES } from './operations.ts';
import { FeedOrder } from './order.ts';
import { FeedView } from './pages.ts';
import { emptySegment, HEAD, readSegment, type Segment, writeSegment } from './segments.ts';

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

const read: Operate<Segment> = ([after = null, named = null, given]) => {
  const from = positionIn(after);
  const tables = tablesIn(named);
  const waitMs = waitIn(given);
  return (records, { index, settings: { changeMs, changeBytes } }) => {
    if (changeMs === 0) throw feedIsOff();
    const view = new FeedView(records, tables);
    // A replica that is behind must not take a listener back.
    const end = from === null || from.index <= index ? String(index) : String(after);
    if (from === null) return answer([], end);
    const { rows, reached = end, passed } = view.pageBehind(from);
    const quietBytes = changeBytes * QUIET_SHARE - passed;
    const waits = waitMs > 0 && rows.length === 0 && reached === end && quietBytes >= 0;
    if (!waits) return answer(rows, reached);
    return {
      ...answer([], end),
      waitMs: Math.min(waitMs, Math.max(100, changeMs * QUIET_SHARE)),
      waitsFor: HEAD,
      isOver: view.watch(quietBytes),
    };
  };
};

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

/** See the file's comment. */
export const changes: ActingModule<Segment> = {
  section: 'changes',
  order: () => new FeedOrder(),
  write: writeSegment,
  read: readSegment,
  checksum: ({ checksum, index }) => (checksum ^ index) >>> 0,
  endsAt: ({ length, endsAt }) => (length === 0 ? Infinity : endsAt),
  successor: (segment, _now, key) => (key === HEAD ? emptySegment(segment) : undefined),
  operations: { [CHANGES.name]: read },
};
