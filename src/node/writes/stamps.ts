/**
 * Which time SQL sees in a write, and by which time sessions and keys expire: the leader stamps both on each entry.
 * `wall` is what SQL sees: never before the previous entry's. `elapsed` counts replicated milliseconds by each leader's
 * own monotonic clock, so that a leader whose calendar is an hour ahead does not expire the world. The only voter
 * of a cluster also counts the time in which it did not run, by its calendar: objects and pages sleep for most of their lives.
 */
import type { Clock } from '../../platform/contract.ts';
import type { Raft } from '../../raft/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { readBatchHeader } from '../../wire/command.ts';
import { type Entry, EntryKind, entryPayload } from '../../wire/entry.ts';

/** A pair of replicated times. */
export interface Stamp {
  readonly wall: number;
  readonly elapsed: number;
}

/** The stamp of a `commands` entry. */
export function stampOf(entry: Entry): Stamp {
  const { wall, elapsed } = readBatchHeader(new ByteReader(entryPayload(entry)));
  return { wall, elapsed };
}

/** Gives out stamps during one leadership. */
export class Stamper {
  /** The `elapsed` at which this leader began, if that counts a time in which it did not run; else 0. */
  readonly wokeAt: number;
  readonly #clock: Clock;
  #last: Stamp;
  #monotonic: number;

  /** `last`: the newest stamp in this leader's log, committed or not, else what the state machine has. */
  constructor(clock: Clock, last: Stamp, sleptMs: number = 0) {
    this.#clock = clock;
    this.#last = { wall: last.wall, elapsed: last.elapsed + sleptMs };
    this.wokeAt = sleptMs && this.#last.elapsed;
    this.#monotonic = clock.monotonicMs();
  }

  /** What the next entry's `elapsed` would be. */
  elapsed(): number {
    const passed = this.#clock.monotonicMs() - this.#monotonic;
    return this.#last.elapsed + Math.max(0, Math.floor(passed));
  }

  /** The time for a statement that runs before its entry is made: no later stamp is before it. */
  wall(): number {
    const wall = Math.max(this.#last.wall, Math.floor(this.#clock.wallMs()));
    this.#last = { wall, elapsed: this.#last.elapsed };
    return wall;
  }

  next(): Stamp {
    const now = this.#clock.monotonicMs();
    const passed = Math.max(0, Math.floor(now - this.#monotonic));
    // Fractions of a millisecond stay on the clock for the next entry.
    this.#monotonic += passed;
    this.#last = {
      wall: Math.max(this.#last.wall, Math.floor(this.#clock.wallMs())),
      elapsed: this.#last.elapsed + passed,
    };
    return this.#last;
  }
}

/**
 * Stamps of a new leader: they continue `idleMs` behind the newest entry of its log, applied or not. `isAlone`: it is the only
 * voter.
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
  // At feature level 1 sessions and keys outlive any pause.
  const isRaised = level > 1 || entries.some(({ kind }) => kind === EntryKind.level);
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
