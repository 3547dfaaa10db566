import type { RecordOrder } from '../../state-machine/module-records.ts';
import type { ClusterSettings } from '../../state-machine/settings.ts';
import { HEAD, type Segment, segmentKey } from './segments.ts';

/**
 * Evicts the oldest segments when the feed exceeds `changeBytes`. The newest segment is never
 * evicted.
 */
export class FeedOrder implements RecordOrder<Segment> {
  /** Numbers of the finished segments. */
  readonly #finished = new Set<number>();
  #first = 0;
  #floor = 0;
  #bytes = 0;
  #evictions = 0;

  added(key: string, { number, floor, length }: Segment): void {
    this.#bytes += length;
    if (key === HEAD) this.#floor = floor;
    else if (this.#finished.add(number).size === 1) this.#first = number;
  }

  removed(key: string, { number, length }: Segment): void {
    this.#bytes -= length;
    if (key === HEAD) return;
    this.#finished.delete(number);
    while (this.#finished.size > 0 && !this.#finished.has(this.#first)) this.#first++;
  }

  rank({ number }: Segment): number {
    return number;
  }

  surplus({ changeBytes }: ClusterSettings): string | undefined {
    const mustEvict = this.#first < this.#floor || this.#bytes > changeBytes;
    return mustEvict && this.#finished.size > 0 ? segmentKey(this.#first) : undefined;
  }

  evicted(): undefined {
    if (this.#first >= this.#floor) this.#evictions++;
  }

  stats(): { readonly [name: string]: number } {
    return { change_bytes: this.#bytes, change_evictions_total: this.#evictions };
  }
}
