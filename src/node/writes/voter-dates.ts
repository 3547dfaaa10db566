/** The dates of the voters' clocks, as a leader or candidate learns them from their replies (decision 0069). */
import { type Clock, measuredClock } from '../../platform/contract.ts';
import { isPlausibleDate } from '../../util/plausible-date.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { type Message, MessageType } from '../../wire/message.ts';

/** Clocks that differ by no more than this, and the round trip, count as equal. */
export const TOLERANCE_MS = 1000;
/** A slower reply says too little about a clock. */
const MAX_ROUND_TRIP_MS = 10_000;
/** A silent voter's clock may have been set since. It is forgotten sooner if other voters still reply. */
const SILENCE_MS = { ofOne: 3000, ofAll: 60_000 } as const;

interface Sample {
  readonly date: number;
  readonly receivedAt: number;
  readonly roundTripMs: number;
}

/** Votes give a leader a majority's dates before its first entry. Appends and their replies stay as small as they are. */
export function carriesDate({ type }: Message): boolean {
  return type === MessageType.heartbeatReply || type === MessageType.voteReply;
}

export class VoterDates {
  readonly #now: () => number;
  readonly #self: ReplicaId;
  readonly #voters: () => readonly ReplicaId[];
  readonly #samples = new Map<ReplicaId, Sample>();
  #heardAt = -Infinity;

  constructor(clock: Clock, self: ReplicaId, voters: () => readonly ReplicaId[]) {
    this.#now = measuredClock(clock);
    this.#self = self;
    this.#voters = voters;
  }

  /** A peer read `date` from its clock within the last `roundTripMs`. */
  heard(from: ReplicaId, date: number, roundTripMs: number): void {
    if (roundTripMs > MAX_ROUND_TRIP_MS || !this.#voters().includes(from)) return;
    this.#heardAt = this.#now();
    this.#samples.set(from, { date, receivedAt: this.#heardAt, roundTripMs });
  }

  /**
   * The median of the voters' dates. With an even number, or with unknown clocks, several of them could be the median. The
   * one nearest to `expected` wins, so that a minority cannot move the log's date. Undefined if no clock is set.
   */
  median(own: number, now: number, expected: number): number | undefined {
    if (isPlausibleDate(own) && this.largestSkewMs(own, now) === 0) return own;
    const dates = this.#sorted(own, now);
    const quorum = this.#quorum;
    const candidates = dates.slice(Math.max(0, dates.length - quorum), quorum);
    return candidates.sort((a, b) => Math.abs(a - expected) - Math.abs(b - expected))[0];
  }

  /** The latest date that the clocks of a majority are known to have reached. */
  reached(own: number): number | undefined {
    return this.#sorted(own, this.#now()).at(-this.#quorum);
  }

  /** Whether the clocks of a majority are known to be before `date`. */
  areBefore(date: number, own: number, now: number): boolean {
    return (this.#sorted(own, now)[this.#quorum - 1] ?? Infinity) < date;
  }

  /** The largest difference between this node's date and a voter's. */
  largestSkewMs(own: number, now: number = this.#now()): number {
    let largest = 0;
    for (const voter of this.#voters())
      largest = Math.max(largest, Math.abs((this.#dateOf(voter, own, now) ?? own) - own));
    return largest;
  }

  get #quorum(): number {
    return (this.#voters().length >> 1) + 1;
  }

  #sorted(own: number, now: number): number[] {
    const dates = this.#voters().flatMap((voter) => this.#dateOf(voter, own, now) ?? []);
    return dates.filter(isPlausibleDate).sort((a, b) => a - b);
  }

  #dateOf(voter: ReplicaId, own: number, now: number): number | undefined {
    if (voter === this.#self) return own;
    const sample = this.#samples.get(voter);
    const oldest = Math.max(this.#heardAt - SILENCE_MS.ofOne, now - SILENCE_MS.ofAll);
    if (sample === undefined || sample.receivedAt < oldest) return undefined;
    const earliest = Math.floor(sample.date + now - sample.receivedAt);
    const aheadMs = own - earliest;
    const agrees = aheadMs >= -TOLERANCE_MS && aheadMs <= sample.roundTripMs + TOLERANCE_MS;
    return agrees ? own : earliest;
  }
}
