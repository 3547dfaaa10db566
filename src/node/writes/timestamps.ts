/**
 * The two timestamps that a leader writes into each entry.
 *
 * `wall` is the time that SQL sees, and never decreases. `elapsed` is the replicated clock by which sessions and keys
 * expire. It advances by each leader's monotonic clock, so a leader whose wall clock is an hour ahead expires nothing
 * early. A sole voter also counts its downtime, by the wall clock, because Durable Objects and web pages are mostly
 * not running.
 */
import { type Clock, measuredClock } from '../../platform/contract.ts';
import type { Raft } from '../../raft/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { readBatchHeader } from '../../wire/command.ts';
import { type Entry, EntryKind, entryPayload } from '../../wire/entry.ts';
import * as Since from '../../wire/since.ts';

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
  #last: Stamp;
  #monotonic: number;

  /** `last` is the newest stamp in this leader's log, committed or not, or else the state machine's. */
  constructor(clock: Clock, last: Stamp, sleptMs: number = 0) {
    this.#clock = clock;
    this.#last = { wall: last.wall, elapsed: last.elapsed + sleptMs };
    this.wokeAt = sleptMs && this.#last.elapsed;
    this.#now = measuredClock(clock);
    this.#monotonic = this.#now();
  }

  /** The `elapsed` that an entry would get now. */
  elapsed(): number {
    const passed = this.#now() - this.#monotonic;
    return this.#last.elapsed + Math.max(0, Math.floor(passed));
  }

  /** The time for a statement that runs before its entry exists. No later stamp is earlier. */
  wall(): number {
    const wall = Math.max(this.#last.wall, Math.floor(this.#clock.wallMs()));
    this.#last = { wall, elapsed: this.#last.elapsed };
    return wall;
  }

  next(): Stamp {
    const now = this.#now();
    const passed = Math.max(0, Math.floor(now - this.#monotonic));
    // Fractions of a millisecond carry over to the next entry.
    this.#monotonic += passed;
    this.#last = {
      wall: Math.max(this.#last.wall, Math.floor(this.#clock.wallMs())),
      elapsed: this.#last.elapsed + passed,
    };
    return this.#last;
  }
}

/**
 * Creates the stamper of a new leader. It continues `idleMs` after the newest entry in the log, applied or not.
 * `isAlone` is true for a sole voter.
 */
export function newStamper(
  clock: Clock,
  raft: Pick<Raft, 'firstIndex' | 'lastIndex' | 'entries'>,
  stateMachine: Pick<StateMachine, 'applied' | 'wall' | 'elapsed'> & { readonly level?: number },
  isAlone: boolean = false,
  idleMs: number = 0,
): Stamper {
  const { applied, wall, elapsed, level = 1 } = stateMachine;
  const from = Math.max(raft.firstIndex, applied.index + 1);
  const entries =
    from > raft.lastIndex ? [] : raft.entries(from, raft.lastIndex, Number.POSITIVE_INFINITY);
  const newest = entries.findLast(({ kind }) => kind === EntryKind.commands);
  const last = newest ? stampOf(newest) : { wall, elapsed };
  // At feature level 1 downtime does not count towards expiry.
  const isRaised =
    level >= Since.downtimeExpiry || entries.some(({ kind }) => kind === EntryKind.level);
  const sleptMs = isAlone && isRaised && last.wall > 0 ? Math.floor(clock.wallMs()) - last.wall : 0;
  if (sleptMs > 0) return new Stamper(clock, last, sleptMs);
  return new Stamper(clock, { wall: last.wall, elapsed: last.elapsed + Math.floor(idleMs) });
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
