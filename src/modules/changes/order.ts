/** What the change feed keeps, and which blocks go first when they take more than `changeBytes`: the oldest. */
import type { Block } from '../../state-machine/capture/items.ts';
import type { RecordOrder } from '../../state-machine/module-records.ts';
import type { ClusterSettings } from '../../state-machine/settings.ts';
import type { LogIndex } from '../../wire/entry.ts';

/** What a block takes of memory beside its bytes. */
const BLOCK_OVERHEAD = 512;
/** Key of the record of the head. */
export const HEAD = '';

/** Behind so many events of an entry; `Infinity` for all. */
export interface Position {
  readonly index: LogIndex;
  readonly part: number;
}

/** A block, at the position of its last event. Never changed in place. */
export interface KeptBlock extends Block, Position {
  /** Where the event before it stands, or where the feed began. */
  readonly before: Position;
  /** The leader's wall clock. */
  readonly time: number;
  /** Replicated milliseconds. */
  readonly endsAt: number;
}

/** Where the last event stands, gone or not. Never changed in place. */
export interface FeedHead extends Position {
  /** Blocks are numbered from 1 on. Those up to `floor` are from before the feed was last turned on or off. */
  readonly last: number;
  readonly floor: number;
  readonly isOn: boolean;
  readonly endsAt: number;
}

/** Blocks stand below `blockKey`. */
export type FeedRecord = KeptBlock | FeedHead;

/** Key of the record of a block; keys are in the order of numbers. */
export function blockKey(number: number): string {
  return String(number).padStart(16, '0');
}

/** What a block counts towards `changeBytes`. */
export function weightOf({ body }: Block): number {
  return body.length + BLOCK_OVERHEAD;
}

/** See the file's comment. */
export class FeedOrder implements RecordOrder<FeedRecord> {
  readonly #kept = new Set<number>();
  #first = 0;
  #floor = 0;
  #bytes = 0;
  #evictions = 0;

  added(key: string, record: FeedRecord): void {
    if ('last' in record) {
      this.#floor = record.floor;
      return;
    }
    const number = Number(key);
    if (this.#kept.size === 0 || number < this.#first) this.#first = number;
    this.#kept.add(number);
    this.#bytes += weightOf(record);
  }

  removed(key: string, record: FeedRecord): void {
    if ('last' in record) return;
    this.#kept.delete(Number(key));
    this.#bytes -= weightOf(record);
    while (this.#kept.size > 0 && !this.#kept.has(this.#first)) this.#first++;
  }

  rank(): number {
    return 0;
  }

  surplus({ changeBytes }: ClusterSettings): string | undefined {
    const { size } = this.#kept;
    // The newest stays, however large its row is.
    const goes =
      size > 0 && (this.#first <= this.#floor || (size > 1 && this.#bytes > changeBytes));
    return goes ? blockKey(this.#first) : undefined;
  }

  evicted(): undefined {
    if (this.#first > this.#floor) this.#evictions++;
  }

  answered(): void {}

  stats(): { readonly [name: string]: number } {
    return { change_bytes: this.#bytes, change_evictions_total: this.#evictions };
  }
}
