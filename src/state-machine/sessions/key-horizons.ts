/**
 * The horizon of a database is the latest date of any short key that it has dropped or refused. A key without a record that
 * is not later may be a retry, so it is refused. This compares the dates of clients with each other, and needs no correct clock.
 *
 * A horizon belongs to the hash of a name, so it also protects a new database of that name. It expires `keyMs` after its last
 * rise, when an ordinary key would be forgotten too.
 *
 * After a correction of the date, a horizon can be in the future, and would refuse every key. It therefore also has a few
 * ranges, which contain the date of every key that was dropped or refused within `keyMs`. A key outside them is new.
 */

import { ByteReader, type ByteWriter, readCounted } from '../../wire/bytes.ts';
import { MapSection, requireFormat, type SectionPair, type StateModule } from '../state-module.ts';
import { IdleQueue } from './idle-queue.ts';

const HORIZON_VERSION = 2;
/** This decides results, so a change needs a new feature level. */
const MAX_RANGES = 8;

interface DateRange {
  readonly from: number;
  readonly to: number;
  /** When it last got a key, in replicated milliseconds. */
  readonly at: number;
}

export interface Horizon {
  /** Unix milliseconds, by a client's clock. */
  readonly date: number;
  /** When a key was last dropped or refused, in replicated milliseconds. */
  readonly at: number;
  /** Ascending and disjoint. */
  readonly ranges: readonly DateRange[];
}

export class KeyHorizons extends MapSection<number, Horizon> implements StateModule {
  readonly section = 'key-horizons';
  readonly #ages = new IdleQueue((name) => this.map.get(name)?.at ?? -Infinity);
  protected override isOmitted = true;
  readonly #keyMs: () => number;

  constructor(keyMs: () => number) {
    super(true);
    this.#keyMs = keyMs;
  }

  of(nameHash: number): Horizon | undefined {
    return this.map.get(nameHash);
  }

  /** Adds the dates `from` to `date`. */
  raise(nameHash: number, date: number, now: number, from: number = date): void {
    const old = this.map.get(nameHash);
    if (old === undefined) this.#ages.add(nameHash, now);
    const ranges = withRange(this.#liveRanges(old, now), { from, to: date, at: now });
    this.map.set(nameHash, { date: Math.max(date, old?.date ?? date), at: now, ranges });
    this.isOmitted = false;
  }

  /** Whether a key of that date may have been dropped or refused. */
  covers(horizon: Horizon, date: number, now: number): boolean {
    return this.#liveRanges(horizon, now).some(({ from, to }) => from <= date && date <= to);
  }

  /** Records a key that the horizon has refused, without prolonging the horizon. */
  cover(nameHash: number, horizon: Horizon, date: number, now: number): void {
    const ranges = withRange(this.#liveRanges(horizon, now), { from: date, to: date, at: now });
    this.map.set(nameHash, { ...horizon, ranges });
  }

  #liveRanges(horizon: Horizon | undefined, now: number): DateRange[] {
    const limit = now - this.#keyMs();
    return horizon?.ranges.filter(({ at }) => at > limit) ?? [];
  }

  /** Drops the horizons that have not risen after `limit`. */
  expireThrough(limit: number): void {
    for (;;) {
      const nameHash = this.#ages.takeIdle(limit);
      if (nameHash === undefined) return;
      this.map.delete(nameHash);
    }
  }

  restore(pairs: Iterable<SectionPair>): void {
    this.isOmitted = false;
    for (const [key, value] of pairs) {
      const input = new ByteReader(value);
      requireFormat(input.u8(), HORIZON_VERSION, 'a horizon of keys');
      const nameHash = new ByteReader(key).u53();
      const [date, at] = [input.u53(), input.f64()];
      const ranges = readCounted(input, () => ({
        from: input.u53(),
        to: input.u53(),
        at: input.f64(),
      }));
      this.#ages.add(nameHash, at);
      this.map.set(nameHash, { date, at, ranges });
    }
  }

  protected write(out: ByteWriter, { date, at, ranges }: Horizon): void {
    out.u8(HORIZON_VERSION);
    out.u53(date);
    out.f64(at);
    out.uint(ranges.length);
    for (const range of ranges) {
      out.u53(range.from);
      out.u53(range.to);
      out.f64(range.at);
    }
  }
}

/** Adds a range in place, and joins the nearest ones while they overlap or are too many. */
function withRange(ranges: DateRange[], added: DateRange): DateRange[] {
  ranges.splice(ranges.findLastIndex(({ from }) => from <= added.from) + 1, 0, added);
  const gapAfter = (i: number): number => ranges[i + 1]!.from - ranges[i]!.to;
  while (ranges.length > 1) {
    let nearest = 0;
    for (let i = 1; i < ranges.length - 1; i++) if (gapAfter(i) < gapAfter(nearest)) nearest = i;
    if (gapAfter(nearest) > 0 && ranges.length <= MAX_RANGES) break;
    const [one, next] = [ranges[nearest]!, ranges[nearest + 1]!];
    const joined = { from: one.from, to: Math.max(one.to, next.to), at: Math.max(one.at, next.at) };
    ranges.splice(nearest, 2, joined);
  }
  return ranges;
}
