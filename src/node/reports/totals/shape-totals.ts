/** The totals of one statement shape. A point read only increments counters here, and rarely reads the clock. */
import type { Tally } from '../../../state-machine/statement-probe.ts';
import type { DatabaseId } from '../../../wire/databases.ts';

/** Two clock readings cost a thousandth of a run of this length. */
const QUICK_MS = 0.1;
/** After this many consecutive quick runs, only one in `SAMPLED` is timed, and the others count as equally quick. */
const QUICK_RUNS = 256;
const SAMPLED = 64;

export interface ShapeOwner {
  readonly slowQueryMs: number;
  /** Monotonic milliseconds. */
  now(): number;
  slow(totals: ShapeTotals, op: string, ms: number, code: string | undefined): void;
}

export class ShapeTotals implements Tally {
  readonly database: DatabaseId;
  readonly shape: string;
  /** Statements of this shape, for planning. They may contain values, and never leave the node. */
  readonly samples: readonly string[];
  isDropped = false;
  count = 0;
  rows = 0;
  totalMs = 0;
  maxMs = 0;
  waitMs = 0;
  lockMs = 0;
  /** The running time of the last timed run. */
  lastMs = 0;
  /** Monotonic milliseconds. */
  lastAt: number;
  slowCount = 0;
  lastSlowAt = 0;
  readonly #owner: ShapeOwner;
  #quickRuns = 0;
  /** Runs until the next timed one. */
  #untimed = 0;

  constructor(owner: ShapeOwner, database: DatabaseId, shape: string, samples: readonly string[]) {
    this.#owner = owner;
    this.database = database;
    this.shape = shape;
    this.samples = samples;
    this.lastAt = owner.now();
  }

  begin(): number {
    return --this.#untimed > 0 ? -1 : this.#owner.now();
  }

  end(begun: number, rows: number, code?: string): void {
    if (begun !== -1) {
      this.add('query', this.#owner.now() - begun, rows, code);
      return;
    }
    this.count++;
    this.rows += rows;
    this.totalMs += this.lastMs;
  }

  /** A sampled run stands for `weight` runs. */
  add(op: string, ms: number, rows: number, code?: string, weight: number = 1): void {
    this.count += weight;
    this.rows += weight * rows;
    this.totalMs += weight * ms;
    this.maxMs = Math.max(this.maxMs, ms);
    this.lastMs = ms;
    this.#finish(op, ms, code);
    const isQuick = ms < Math.min(QUICK_MS, this.#owner.slowQueryMs);
    this.#quickRuns = isQuick ? this.#quickRuns + 1 : 0;
    this.#untimed = this.#quickRuns >= QUICK_RUNS ? SAMPLED : 0;
  }

  /** Counts a transaction that has made other writers wait. */
  held(ms: number, code: string | undefined): void {
    this.count++;
    this.lockMs += ms;
    this.#finish('lock', ms, code);
  }

  #finish(op: string, ms: number, code: string | undefined): void {
    const owner = this.#owner;
    this.lastAt = owner.now();
    if (ms < owner.slowQueryMs) return;
    this.slowCount++;
    this.lastSlowAt = this.lastAt;
    owner.slow(this, op, ms, code);
  }
}
