/**
 * The two timestamps that a leader writes into each entry.
 *
 * `wall` is the date that SQL sees: the median of the voters' clocks. It decreases only in a correction. `elapsed` is the
 * replicated clock by which records expire. It advances by each leader's monotonic clock, so a wrong date expires nothing
 * early. A sole voter also counts its downtime, by the wall clock, because Durable Objects and web pages are mostly
 * not running. Several voters report an outage in a tick instead, which shortens only TTLs. The rules are in
 * `docs/reference/clocks.md`.
 */

import { type Clock, measuredClock } from '../../platform/contract.ts';
import type { Raft } from '../../raft/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { isPlausibleDate } from '../../util/plausible-date.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { readBatchHeader } from '../../wire/command.ts';
import { type Entry, EntryKind, entryPayload } from '../../wire/entry.ts';
import { decodeLevelChange } from '../../wire/feature-level.ts';
import { TOLERANCE_MS, type VoterDates } from './voter-dates.ts';

/** A date that is ahead by less stands still until the clocks reach it. */
const CORRECTION_MS = 60_000;

export interface Stamp {
  readonly wall: number;
  readonly elapsed: number;
}

/** The stamp of a `commands` entry. */
export function stampOf(entry: Entry): Stamp {
  const { wall, elapsed } = readBatchHeader(new ByteReader(entryPayload(entry)));
  return { wall, elapsed };
}

/** Issues the timestamps of one leadership. */
export class Stamper {
  /** This leader's first `elapsed` if it includes downtime, otherwise 0. */
  readonly wokeAt: number;
  readonly #clock: Clock;
  readonly #now: () => number;
  /** The volatile log has none, because nothing reads its dates. */
  readonly #voters: VoterDates | undefined;
  #last: Stamp;
  /** The `elapsed` at which `#last.wall` was the date. */
  #datedAt: number;
  #monotonic: number;

  /** `last` is the newest stamp in this leader's log, committed or not, or else the state machine's. */
  constructor(
    clock: Clock,
    last: Stamp,
    sleptMs: number = 0,
    idleMs: number = 0,
    voters?: VoterDates,
  ) {
    this.#clock = clock;
    this.#voters = voters;
    this.#datedAt = last.elapsed;
    this.#last = { wall: last.wall, elapsed: last.elapsed + (sleptMs || idleMs) };
    this.wokeAt = sleptMs && this.#last.elapsed;
    this.#now = measuredClock(clock);
    this.#monotonic = this.#now();
  }

  /** The `elapsed` that an entry would get now. */
  elapsed(now: number = this.#now()): number {
    const passed = now - this.#monotonic;
    return this.#last.elapsed + Math.max(0, Math.floor(passed));
  }

  /** The `wall` that an entry would get now. */
  date(now: number = this.#now()): number {
    const own = Math.floor(this.#clock.wallMs());
    const last = this.#last.wall;
    const voters = this.#voters;
    if (voters === undefined) return Math.max(last, own);
    const expected = Math.floor(last + this.elapsed(now) - this.#datedAt);
    const agreed = voters.median(own, now, expected);
    if (agreed === undefined) return isPlausibleDate(last) ? expected : Math.max(last, own);
    if (agreed >= last) return agreed;
    return voters.areBefore(last - CORRECTION_MS, own, now) ? agreed : last;
  }

  /**
   * The time for a statement that runs before its entry exists. No later stamp is earlier, except in a correction.
   * It advances to `wanted` if that is at most `trustedMs` later, or agrees with the voters' clocks. Agreement with the
   * date would not do: one fast clock could then take it along in small steps.
   */
  wall(wanted: number = 0, trustedMs: number = 0): number {
    const { wall, elapsed } = this.next();
    if (wanted <= wall) return wall;
    const own = Math.floor(this.#clock.wallMs());
    const agreed = this.#voters?.median(own, this.#now(), wall) ?? own;
    if (wanted > Math.max(wall + trustedMs, agreed + TOLERANCE_MS)) return wall;
    this.#last = { wall: wanted, elapsed };
    return wanted;
  }

  next(): Stamp {
    const now = this.#now();
    const wall = this.date(now);
    const passed = Math.max(0, Math.floor(now - this.#monotonic));
    // Fractions of a millisecond carry over to the next entry.
    this.#monotonic += passed;
    this.#last = {
      wall,
      elapsed: this.#last.elapsed + passed,
    };
    this.#datedAt = this.#last.elapsed;
    return this.#last;
  }
}

/**
 * Creates the stamper of a new leader. It continues `idleMs` after the newest entry in the log, applied or not.
 * `isAlone` is true for a sole voter.
 */
export function newStamper(
  clock: Clock,
  end: LogEnd,
  isAlone: boolean = false,
  idleMs: number = 0,
  voters?: VoterDates,
): Stamper {
  const sleptMs = isAlone ? downtimeMs(end, Math.floor(clock.wallMs())) : 0;
  return new Stamper(clock, end.last, sleptMs, Math.floor(idleMs), voters);
}

/** The time since the newest entry that the replicated clock has missed, as far as a majority of the voters agree. */
export function outageMs(clock: Clock, end: LogEnd, idleMs: number, voters: VoterDates): number {
  const reached = voters.reached(Math.floor(clock.wallMs()));
  return reached === undefined ? 0 : downtimeMs(end, reached) - Math.floor(idleMs);
}

/** The state after the newest entry of a log, applied or not. */
export interface LogEnd {
  readonly last: Stamp;
  /** `wall - elapsed` before the last correction. */
  readonly formerOffset: number;
  readonly level: number;
}

export function logEnd(
  raft: Pick<Raft, 'firstIndex' | 'lastIndex' | 'entries'>,
  stateMachine: Pick<StateMachine, 'applied' | 'wall' | 'elapsed' | 'level'> &
    Partial<Pick<StateMachine, 'corrections'>>,
): LogEnd {
  const { applied, wall, elapsed } = stateMachine;
  let { level } = stateMachine;
  const from = Math.max(raft.firstIndex, applied.index + 1);
  const entries =
    from > raft.lastIndex ? [] : raft.entries(from, raft.lastIndex, Number.POSITIVE_INFINITY);
  let last = { wall, elapsed };
  let formerOffset = stateMachine.corrections?.last?.offset ?? -Infinity;
  for (const entry of entries) {
    if (entry.kind === EntryKind.level)
      level = Math.max(level, decodeLevelChange(entryPayload(entry)).level);
    if (entry.kind !== EntryKind.commands) continue;
    const stamp = stampOf(entry);
    if (stamp.wall < last.wall) formerOffset = last.wall - last.elapsed;
    last = stamp;
  }
  return { last, formerOffset, level };
}

/**
 * The last correction may have followed a clock that was wrongly in the past. If the clock is back at the date from before
 * that correction, its return is not downtime.
 */
function downtimeMs({ last, formerOffset }: LogEnd, now: number): number {
  if (!isPlausibleDate(last.wall) || !isPlausibleDate(now)) return 0;
  const former = formerOffset + last.elapsed;
  const hasReturned = former > last.wall && now >= former - CORRECTION_MS / 2;
  return Math.max(0, now - (hasReturned ? former : last.wall));
}

/**
 * Measures how long the cluster has run since the newest timestamp in this replica's log. A new leader advances the
 * replicated clock by that much. The timestamp predates the arrival of its entry, so this never overestimates and no
 * lease is shortened. Time without a leader does not count, because leases cannot be renewed then.
 */
export class IdleTime {
  ms = 0;
  readonly #maxGapMs: number;
  #heardAt = -Infinity;

  /** A gap of more than `maxGapMs` between messages means that there was no leader, or that this node was frozen. */
  constructor(maxGapMs: number) {
    this.#maxGapMs = maxGapMs;
  }

  /** A message arrived from the leader or, on the leader, from a follower. */
  heard(now: number): void {
    const gap = now - this.#heardAt;
    if (gap <= this.#maxGapMs) this.ms += gap;
    this.#heardAt = now;
  }

  /** The log or a snapshot brought a newer timestamp. */
  reset(): void {
    this.ms = 0;
    this.#heardAt = -Infinity;
  }
}
