/** Which segments of the change feed go first when they take more than `changeBytes`: the oldest. The newest stays, however large its row is. */
import type { RecordOrder } from '../../state-machine/module-records.ts';
import type { ClusterSettings } from '../../state-machine/settings.ts';
import { HEAD, type Segment, segmentKey } from './segments.ts';

/** See the file's comment. */
export class FeedOrder implements RecordOrder<Segment> {
  /** Numbers of those that are full. */
  readonly #kept = new Set<number>();
  #first = 0;
  #floor = 0;
  #bytes = 0;
  #evictions = 0;

  added(key: string, { number, floor, length }: Segment): void {
    this.#bytes += length;
    if (key === HEAD) this.#floor = floor;
    else if (this.#kept.add(number).size === 1) this.#first = number;
  }

  removed(key: string, { number, length }: Segment): void {
    this.#bytes -= length;
    if (key === HEAD) return;
    this.#kept.delete(number);
    while (this.#kept.size > 0 && !this.#kept.has(this.#first)) this.#first++;
  }

  rank({ number }: Segment): number {
    return number;
  }

  surplus({ changeBytes }: ClusterSettings): string | undefined {
    const goes = this.#first < this.#floor || this.#bytes > changeBytes;
    return goes && this.#kept.size > 0 ? segmentKey(this.#first) : undefined;
  }

  evicted(): undefined {
    if (this.#first >= this.#floor) this.#evictions++;
  }

  stats(): { readonly [name: string]: number } {
    return { change_bytes: this.#bytes, change_evictions_total: this.#evictions };
  }
}
