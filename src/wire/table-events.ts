/**
 * What a transaction has done to whole tables, in order. The rebuild guard decides on these events. Replicas derive them
 * from statements, except for a commit of pages, whose sender lists them. Names are folded.
 *
 * The list is JSON in a comment at the end of the summary's SQL, so the levels that ignore it can still read the commit.
 */
import { malformed } from './bytes.ts';
import type { CommitSummary } from './page-commit.ts';

/**
 * - `whole`: every row of the copy is from this statement.
 * - `added`: the copy also has other rows.
 * - `piece`: likewise, and the statement has a condition, so it can only continue a copy.
 */
export type CopyExtent = 'whole' | 'added' | 'piece';

export type TableEvent =
  | readonly [verb: 'create']
  | readonly [verb: 'copy', table: string, copy: string, extent: CopyExtent]
  | readonly [verb: 'write', ...tables: string[]]
  | readonly [verb: 'writeAll']
  | readonly [verb: 'rename', table: string, to: string]
  /** `children` have rows that the drop changes through their foreign keys. */
  | readonly [verb: 'drop', table: string, ...children: string[]];

const PREFIX = '-- table events: ';
/** The least number of strings in each event. */
const LENGTHS: ReadonlyMap<unknown, number> = /* @__PURE__ */ new Map([
  ['create', 1],
  ['copy', 4],
  ['write', 1],
  ['writeAll', 1],
  ['rename', 3],
  ['drop', 2],
]);

export function withTableEvents(
  summary: CommitSummary,
  events: readonly TableEvent[],
): CommitSummary {
  return { ...summary, sql: [...summary.sql, PREFIX + JSON.stringify(events)] };
}

/** Null if the summary has none. Throws `BAD_REQUEST`. */
export function tableEventsOf({ sql }: CommitSummary): readonly TableEvent[] | null {
  const last = sql.at(-1);
  // A statement of the sample may begin with any comment, but then has another line.
  if (!last?.startsWith(PREFIX) || last.includes('\n')) return null;
  let events: unknown;
  try {
    events = JSON.parse(last.slice(PREFIX.length));
  } catch {}
  if (!Array.isArray(events) || !events.every(isEvent)) throw malformed('the table events');
  return events;
}

/** Whether one of the events begins a copy. */
export function hasCopy(events: readonly TableEvent[]): boolean {
  return events.some((event) => event[0] === 'copy' && event[3] !== 'piece');
}

/** The summary's sample of statements. */
export function sampleOf({ sql }: CommitSummary): readonly string[] {
  return sql.filter((text) => !text.startsWith(PREFIX) || text.includes('\n'));
}

function isEvent(value: unknown): value is TableEvent {
  if (!Array.isArray(value) || !value.every((part) => typeof part === 'string')) return false;
  return value.length >= (LENGTHS.get(value[0]) ?? Infinity);
}
