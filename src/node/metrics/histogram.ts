/** A Prometheus histogram of durations, with fixed buckets. */
import type { Metric } from '../contract.ts';

/** Upper bounds of the buckets. */
const BOUNDS_MS = [
  0.1,
  0.25,
  0.5,
  1,
  2.5,
  5,
  10,
  25,
  50,
  100,
  250,
  500,
  1000,
  2500,
  5000,
  10_000,
  Infinity,
];

/** Takes milliseconds and reports seconds. */
export class Histogram {
  readonly #counts = new Float64Array(BOUNDS_MS.length);
  #sumMs = 0;

  observe(ms: number): void {
    let bucket = 0;
    while (ms > BOUNDS_MS[bucket]!) bucket++;
    this.#counts[bucket]!++;
    this.#sumMs += ms;
  }

  /** Cumulative buckets, sum and count. */
  samples(histogram: string, help: string, labels?: Metric['labels']): Metric[] {
    const shared = { type: 'counter', histogram, help } as const;
    let count = 0;
    const buckets = BOUNDS_MS.map((bound, i) => {
      count += this.#counts[i]!;
      const le = bound === Infinity ? '+Inf' : String(bound / 1000);
      return { ...shared, name: `${histogram}_bucket`, value: count, labels: { ...labels, le } };
    });
    return [
      ...buckets,
      { ...shared, name: `${histogram}_sum`, value: this.#sumMs / 1000, labels },
      { ...shared, name: `${histogram}_count`, value: count, labels },
    ];
  }
}
