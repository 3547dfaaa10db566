/**
 * Measures the age of backups without trusting a date. Leaders add their monotonic time to a record in the store. The
 * log's `elapsed` cannot serve, because a sole voter that starts with a wrong date adds the whole error to it.
 *
 * Only dates show the time between two leaders. Each such gap counts for at most a share of `backup.keep`, and one
 * share is deducted from every age. So a wrong date ages nothing, yet a node that is mostly stopped expires its backups.
 */
import type { Clock } from '../../platform/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { type AgeMark, readClusterRecord, writeClusterRecord } from '../format/cluster-records.ts';
import type { BackupStore } from '../stores/contract.ts';

const GAP_SHARE = 0.1;
/** The least distance between retained marks, as a share of `backup.keep`. It bounds the record's size. */
const MARK_SHARE = 0.002;

export class RetentionClock {
  readonly #store: BackupStore;
  readonly #cluster: string;
  readonly #clock: Clock;
  readonly #keepMs: number;
  #marks: readonly AgeMark[] = [];
  /** Monotonic time of the last mark; null until this leader has made one. */
  #markedAt: number | null = null;

  constructor(store: BackupStore, cluster: string, clock: Clock, keepMs: number) {
    this.#store = store;
    this.#cluster = cluster;
    this.#clock = clock;
    this.#keepMs = keepMs;
  }

  /** The highest index that was backed up at least `backup.keep` ago; 0 if there is none. */
  get expiredIndex(): LogIndex {
    const now = this.#read(0);
    return this.#marks.findLast((mark) => this.#hasExpired(mark, now))?.index ?? 0;
  }

  /** Records that `index` is backed up now. Does nothing within `minMs` of the last mark. */
  async mark(index: LogIndex, minMs: number = 0): Promise<void> {
    if (this.#markedAt === null) {
      const stored = await readClusterRecord(this.#store, 'ages', this.#cluster);
      if (this.#markedAt === null) this.#marks = stored ?? [];
    } else if (this.#clock.monotonicMs() - this.#markedAt < minMs) return;
    const now = this.#read(index);
    const oldest = this.#marks.findLastIndex((mark) => this.#hasExpired(mark, now));
    const marks = this.#marks.slice(Math.max(0, oldest));
    const isDense =
      marks.length > 1 && totalOf(now) - totalOf(marks.at(-2)!) < this.#keepMs * MARK_SHARE;
    if (isDense) marks.pop();
    this.#marks = [...marks, now];
    this.#markedAt = this.#clock.monotonicMs();
    await writeClusterRecord(this.#store, 'ages', this.#cluster, this.#marks);
  }

  #read(index: LogIndex): AgeMark {
    const wall = Math.floor(this.#clock.wallMs());
    const last = this.#marks.at(-1) ?? { wall, measuredMs: 0, assumedMs: 0 };
    let { measuredMs, assumedMs } = last;
    if (this.#markedAt === null) {
      // A negative gap takes back what a date that was ahead has added.
      const gap = wall - last.wall;
      assumedMs += Math.sign(gap) * Math.min(Math.abs(gap), this.#keepMs * GAP_SHARE);
    } else measuredMs += Math.floor(this.#clock.monotonicMs() - this.#markedAt);
    return { index, wall, measuredMs, assumedMs };
  }

  #hasExpired(mark: AgeMark, now: AgeMark): boolean {
    const assumedMs = Math.max(0, now.assumedMs - mark.assumedMs - this.#keepMs * GAP_SHARE);
    return now.measuredMs - mark.measuredMs + assumedMs >= this.#keepMs;
  }
}

function totalOf({ measuredMs, assumedMs }: AgeMark): number {
  return measuredMs + assumedMs;
}
