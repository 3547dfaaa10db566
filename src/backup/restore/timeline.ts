/**
 * Finds where a log passes a point in time, and whether its dates can be believed there. Within a term, `wall` and
 * `elapsed` advance together unless the date jumps or stands still. Between terms, a date that advances further may
 * also be downtime.
 */
import { stampOf } from '../../node/writes/timestamps.ts';
import type { Entry, LogIndex, Term } from '../../wire/entry.ts';
import { SKEW_MS } from '../shipping/due-time.ts';
import { formatPosition } from './restore-point.ts';

/** Differences between the two clocks that are not jumps: the skew between leaders, and drift. */
const TOLERANCE_MS = 2000;
const DRIFT = 0.001;
/** A jump back undoes a jump ahead if they differ by at most this share, which allows for restarts in between. */
const UNDO_SHARE = 0.01;
/** Bounds the memory for a date that keeps jumping. */
const MAX_CROSSINGS = 16;

/** The clocks at an index. An unknown `elapsed` or `term` is NaN, which fails every comparison. */
export interface Sample {
  readonly index: LogIndex;
  readonly wall: number;
  readonly elapsed: number;
  readonly term: Term;
}

/** A sample, and how its date relates to those before it. */
interface Reading extends Sample {
  /** The sum of the jumps so far. */
  readonly shiftMs: number;
  /** How long the date has stood still. */
  readonly stillMs: number;
  /** The most that the date has gained on `elapsed`, by jumps or downtime. */
  readonly gainMs: number;
  /** `elapsed` where these sums start. */
  readonly since: number;
}

/** Consecutive samples on different sides of the time. */
interface Crossing {
  readonly from: Reading;
  readonly to: Reading;
}

export interface Ambiguity {
  readonly reason: string;
  /** Ascending. */
  readonly indexes: readonly LogIndex[];
}

const FRESH = { shiftMs: 0, stillMs: 0, gainMs: 0, since: Number.NaN };
export const UNMEASURED: Pick<Sample, 'elapsed' | 'term'> = {
  elapsed: Number.NaN,
  term: Number.NaN,
};

/** The sample of a `commands` entry. */
export function sampleOf(entry: Entry): Sample {
  return { index: entry.index, term: entry.term, ...stampOf(entry) };
}

export class Timeline {
  /** The first sample that is on the wrong side of the time, because of a jump that was undone. */
  misdated: Sample | null = null;
  readonly #time: number;
  /** Forwards and backwards in turn, without the jumps that were undone. */
  readonly #crossings: Crossing[] = [];
  #last: Reading = { index: 0, wall: -Infinity, ...UNMEASURED, ...FRESH };
  /** The last index that is not after the time if all jumps are ignored. */
  #measuredIndex: LogIndex = 0;
  /** The first sample which shows that the date may have been ahead at the first crossing. */
  #setback: Sample | null = null;

  constructor(time: number) {
    this.#time = time;
  }

  /** The first sample after the time; null if there is none. It is right only if there is no `ambiguity`. */
  get next(): Sample | null {
    return this.#crossings[0]?.to ?? null;
  }

  /** Whether the date may have jumped before it passed the time, which later samples can reveal. */
  get isInDoubt(): boolean {
    const [first] = this.#crossings;
    return first !== undefined && (!isMeasured(first) || first.to.gainMs > TOLERANCE_MS);
  }

  /** Whether the date has passed the time, but elapsed time has not. */
  get isAhead(): boolean {
    return this.#last.wall > this.#time && this.#measuredIndex === this.#last.index;
  }

  /** Samples are added in log order. */
  add(sample: Sample): void {
    const from = this.#last;
    const to = readingAfter(from, sample);
    this.#last = to;
    if (from.wall > this.#time !== to.wall > this.#time) this.#cross({ from, to });
    if (measuredDate(this.#last) <= this.#time) this.#measuredIndex = to.index;
    if (to.wall > this.#time && this.#isSetback(to)) this.#setback ??= to;
  }

  /** The next sample does not follow the last directly. Both are on the same side of the time. */
  skip(): void {
    this.#last = { ...this.#last, ...UNMEASURED, ...FRESH };
  }

  /** Null if the dates agree on one point. `now` is the current date. */
  ambiguity(now: number): Ambiguity | null {
    const reason = this.#doubt(now);
    if (reason === null) return null;
    const forwards = this.#crossings.filter(({ to }) => to.wall > this.#time);
    const indexes = forwards.map(({ from, to }) => from.index || to.index);
    if (this.#last.wall <= this.#time) indexes.push(this.#last.index);
    if (this.#setback !== null) indexes.push(this.#setback.index);
    if (this.#measuredIndex > 0) indexes.push(this.#measuredIndex);
    return { reason, indexes: [...new Set(indexes)].sort((a, b) => a - b) };
  }

  #doubt(now: number): string | null {
    const [first, back] = this.#crossings;
    if (back !== undefined) return `the clock went back ${describe(back)}`;
    const before = first?.from ?? this.#last;
    const latest = Math.max(measuredDate(before), before.wall + before.stillMs);
    if (latest > this.#time + tolerance(before.elapsed - before.since))
      return `the clock went back or stood still before ${formatPosition(before)}`;
    if (first === undefined) return null;
    const { to } = first;
    if (isMeasured(first) && isJump(first) && to.wall - stepOf(first) <= this.#time)
      return `the clock jumped ${describe(first)}; if the machine was only suspended, index ${before.index} is right`;
    if (this.#setback !== null)
      return `the clock may have been ahead at ${formatPosition(to)}, because it had gone back or stood still by ${formatPosition(this.#setback)}`;
    if (isMeasured(first)) return null;
    const isWrong = to.wall > now + SKEW_MS || this.#last.stillMs > TOLERANCE_MS;
    return isWrong ? `the clock may have been ahead at ${formatPosition(to)}` : null;
  }

  #cross(crossing: Crossing): void {
    const crossings = this.#crossings;
    const [first, second] = crossings;
    // Only a jump away from dates that are not in question can be undone.
    const isTrusted =
      crossings.length === 1 || (crossings.length === 2 && isMeasured(first!) && !isJump(first!));
    if (isTrusted && undoes(crossing, second ?? first!)) {
      const away = crossings.pop()!;
      const { shiftMs, gainMs } = away.from;
      this.misdated ??= away.to;
      this.#last = { ...crossing.to, shiftMs, gainMs };
      if (crossings.length === 0) this.#setback = null;
    } else if (crossings.length < MAX_CROSSINGS) crossings.push(crossing);
  }

  /** Whether, counting back from `later`, the first sample after the time was really before it. */
  #isSetback(later: Reading): boolean {
    const first = this.#crossings[0]!;
    const { to } = first;
    // A date that stands still hides how far ahead it is.
    if (!isMeasured(first) && later.stillMs > SKEW_MS) return true;
    const lostMs = -stepOf({ from: to, to: later });
    const aheadMs = isMeasured(first) ? Math.min(lostMs, to.gainMs) : lostMs;
    return to.wall - aheadMs < this.#time - tolerance(later.elapsed - to.elapsed);
  }
}

function readingAfter(from: Reading, sample: Sample): Reading {
  const step = sample.wall - from.wall - (sample.elapsed - from.elapsed);
  if (Number.isNaN(step)) return { ...sample, ...FRESH, since: sample.elapsed };
  // What the date gains between terms counts as downtime, unless it makes up for a loss.
  const most = sample.term === from.term ? Infinity : Math.max(0, from.shiftMs);
  return {
    ...sample,
    shiftMs: Math.min(from.shiftMs + step, most),
    stillMs: sample.wall === from.wall ? from.stillMs - step : 0,
    gainMs: Math.max(0, from.gainMs + step),
    since: from.since,
  };
}

/** The date by elapsed time. */
function measuredDate({ wall, shiftMs }: Reading): number {
  return wall - shiftMs;
}

/** How much more the date has advanced than `elapsed`. */
function stepOf({ from, to }: Crossing): number {
  return to.wall - from.wall - (to.elapsed - from.elapsed);
}

/** Whether one leader measured the time between the samples. */
function isMeasured({ from, to }: Crossing): boolean {
  return from.term === to.term;
}

function isJump(crossing: Crossing): boolean {
  return Math.abs(stepOf(crossing)) > tolerance(crossing.to.elapsed - crossing.from.elapsed);
}

/** Whether the dates after `back` continue those before `away`. */
function undoes(back: Crossing, away: Crossing): boolean {
  const allowedMs = tolerance(back.to.elapsed - away.to.elapsed);
  const returnMs = stepOf({ from: away.to, to: back.to });
  const cancels = (jumpMs: number): boolean =>
    jumpMs + returnMs >= -allowedMs &&
    jumpMs + returnMs <= Math.max(allowedMs, Math.abs(returnMs) * UNDO_SHARE);
  // A sole voter that starts with a wrong date adds the jump to `elapsed` too.
  return cancels(stepOf(away)) || (!isMeasured(away) && cancels(away.to.wall - away.from.wall));
}

function tolerance(elapsedMs: number): number {
  return TOLERANCE_MS + (elapsedMs * DRIFT || 0);
}

function describe({ from, to }: Crossing): string {
  return `from ${formatPosition(from)} to ${formatPosition(to)}`;
}
