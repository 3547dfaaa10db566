/**
 * Converts between log indexes and the positions of a database (`wire/modules/positions.ts`). A move, or a restore from a
 * longer log, begins a new series of positions. The database remembers its earlier series, to recognize their ids and indexes.
 */
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { SERIES_STEP } from '../../wire/modules/positions.ts';
import type { Position } from '../../wire/position.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { BoundValue } from '../../wire/value.ts';

/** A replica lags by fewer entries than this, and no log grows by as many. */
const MAX_LAG = SERIES_STEP / 10;

/** The positions above `start`, up to `end`. Each is a log index of one cluster plus `offset`, which may be negative. */
interface Series {
  readonly start: number;
  readonly offset: number;
  readonly end: number;
  /** Its events now have other ids. */
  readonly isVoid?: true;
}

/** The current series, and the earlier ones. */
export interface Numbering extends Pick<Series, 'start' | 'offset'> {
  readonly earlier: readonly Series[];
  /** The log indexes that another cluster may have returned for states of the database which have no position here. */
  readonly lost?: readonly Range[] | undefined;
}

type Range = readonly [first: LogIndex, last: LogIndex];

export const UNMOVED: Numbering = { start: 0, offset: 0, earlier: [] };

/** A database's numbering at a log index. */
interface Moment extends Pick<Position, 'index'> {
  readonly numbering: Numbering;
  readonly mayLag?: boolean | undefined;
}

export function positionAt({ index, numbering }: Moment): number {
  return numbering.offset + index;
}

function seriesUntil(at: Moment): Series[] {
  const { start, offset, earlier } = at.numbering;
  return [...earlier, { start, offset, end: positionAt(at) }];
}

/** A series that begins with the entry `index`, `steps` steps above all `earlier` ones. */
function seriesAfter(earlier: readonly Series[], index: LogIndex, steps: number): Numbering {
  const last = Math.max(...earlier.map(({ end }) => end));
  const start = (Math.floor(last / SERIES_STEP) + steps) * SERIES_STEP;
  return { start, offset: start + 1 - index, earlier };
}

/** The numbering of a target that activates a move at `index`. */
export function afterMove(committed: Moment, index: LogIndex): Numbering {
  return { ...committed.numbering, ...seriesAfter(seriesUntil(committed), index, 1) };
}

/** The numbering of a source that aborts a committed move at `index`. It skips the series that the target may have used. The target's log may have any length. */
export function afterForcedAbort(committed: Moment, index: LogIndex): Numbering {
  const { lost } = withLost(committed.numbering, [1, index + MAX_LAG]);
  return { ...seriesAfter(seriesUntil(committed), index, 2), lost };
}

/**
 * For a series that a successor begins at `index`. The lost history may have begun the same series, so this one starts
 * further into its step, at a place that depends on the successor's log.
 */
export function staggered(numbering: Numbering, index: LogIndex): Numbering {
  const shift = MAX_LAG + (index % (SERIES_STEP / 2));
  return { ...numbering, start: numbering.start + shift, offset: numbering.offset + shift };
}

/** Merges overlapping ranges, so that repeated restores do not lengthen the list. */
export function withLost<N extends Numbering>(numbering: N, ...added: Range[]): N {
  const lost: [LogIndex, LogIndex][] = [];
  for (const [first, last] of [...(numbering.lost ?? []), ...added].sort(([a], [b]) => a - b)) {
    const previous = lost.at(-1);
    if (previous && first <= previous[1]) previous[1] = Math.max(previous[1], last);
    else if (first <= last) lost.push([first, last]);
  }
  return lost.length === 0 ? numbering : { ...numbering, lost };
}

function isLost(index: LogIndex, { lost = [] }: Numbering): boolean {
  return lost.some(([first, last]) => index >= first && index <= last);
}

/** The log indexes of a database's earlier series, and the lost ones. */
export function earlierIndexes({ earlier, lost = [] }: Numbering): Range[] {
  return [
    ...lost,
    ...earlier.map(({ start, offset, end }): Range => [start - offset, end - offset]),
  ];
}

/** Whether another cluster may have returned an index for this database. */
export function mayBeForeign(index: LogIndex, numbering: Numbering): boolean {
  return isLost(index, { ...numbering, lost: earlierIndexes(numbering) });
}

/** Whether `running` recognizes every id that the events of `backup` may have. */
export function hasIdsOf(running: Moment, backup: Moment): boolean {
  const own = seriesUntil(running);
  return seriesUntil(backup).every(
    ({ start, end, isVoid }) =>
      isVoid || own.some((one) => !one.isVoid && one.start === start && one.end >= end),
  );
}

/** The numbering after a restore that publishes the events of `backup` again, at the index of `running`. */
export function afterRenumbering({ index, numbering }: Moment, backup: Moment): Numbering {
  const before = { index: index - 1, numbering };
  // Repeated restores must neither lengthen the list nor use up the steps.
  const byOffset = new Map<number, Series>();
  for (const one of [...seriesUntil(before), ...seriesUntil(backup)]) {
    const known = byOffset.get(one.offset) ?? one;
    const [start, end] = [Math.min(known.start, one.start), Math.max(known.end, one.end)];
    byOffset.set(one.offset, { start, offset: one.offset, end, isVoid: true });
  }
  const earlier = [...byOffset.values()];
  if (positionAt(backup) >= numbering.start) return seriesAfter(earlier, index, 1);
  return { start: positionAt(before), offset: numbering.offset, earlier };
}

/** The values that `logIndexOf` needs. None for a database that has only had one series. */
export function seriesValues({ start, offset }: Numbering): number[] {
  return start === 0 ? [] : [start, offset];
}

/** Appends `seriesValues` to each row of a result with events. */
export function withSeries(result: StatementResult, { numbering }: Moment): StatementResult {
  const values = seriesValues(numbering);
  if (values.length === 0) return result;
  const added = ['start', 'offset'].map((name) => ({ name, decltype: 'INTEGER' }));
  const columns = [...result.columns!, ...added];
  return { ...result, columns, rows: result.rows!.map((row) => [...row, ...values]) };
}

const UNKNOWN_POSITION = 'the database was moved or restored, and cannot place this position';

/**
 * Converts a caller's well-formed `after` to a position. It may be an id or a log index of any series, unless `kind` says
 * that it is an 'id', or an 'index' of this cluster. Throws `INDEX_GONE` unless it has exactly one meaning.
 */
export function resolvePosition(after: string, kind: BoundValue | undefined, at: Moment): string {
  const number = Number.parseInt(after, 10);
  const isId = kind === 'id' || after.includes('.');
  const isIndex = kind === 'index' && !isId;
  const mayBeLost = !isId && !isIndex && isLost(number, at.numbering);
  if (number === 0 || (at.numbering.start === 0 && !mayBeLost)) return after;
  const all = seriesUntil(at.mayLag ? { ...at, index: at.index + MAX_LAG } : at);
  // Null is a meaning at which no listener can resume.
  const meanings = new Set<number | null>(mayBeLost ? [null] : []);
  for (const { start, offset, end, isVoid } of isIndex ? all.slice(-1) : all) {
    for (const position of isId
      ? [number]
      : isIndex
        ? [number + offset]
        : [number, number + offset])
      if (position > start && position <= end) meanings.add(isVoid ? null : position);
    // All events of earlier series report the log index of `start`.
    if (!isId && number + offset === start) meanings.add(null);
  }
  const [position = null] = meanings;
  // A replica that lags cannot tell whether its cluster has reached this log index.
  const isAhead = position !== number && (position ?? 0) > positionAt(at);
  if (meanings.size === 1 && position !== null && !isAhead)
    return position === number ? after : String(position);
  throw new QuorliteError('INDEX_GONE', UNKNOWN_POSITION, {
    hint:
      meanings.size > 1 && !isId
        ? `pass id:${after} if it is the id of an event, or index:${after} if this cluster has returned it as a log index`
        : 'read the data again, and resume after the index of that read; or pass 0 for all retained events',
  });
}

/** A replica that lags also reports this for a position that it has not reached yet. */
export function isUnknownPosition(error: QuorliteError | null): boolean {
  return error?.message === UNKNOWN_POSITION;
}
