/** How a snapshot sees volatile entries as they were while writes go on: it walks from the oldest one, and is handed those that go before it gets there. */
import { DueHeap, type Place } from '../../../state-machine/due-heap.ts';
import { Field, type Item, type Slot, type Slots } from './slots.ts';

type Missed = Place<number> & { item?: Item };

/** See the file's comment. */
export class Walk {
  readonly #slots: Slots;
  #at: Slot;
  /** The last version that belongs to it. */
  readonly #last: number;
  readonly #missed = new DueHeap<number>();

  constructor(slots: Slots, oldest: Slot, last: number) {
    this.#slots = slots;
    this.#at = oldest;
    this.#last = last;
  }

  get #version(): number {
    return this.#at === 0 ? Infinity : this.#slots.version(this.#at);
  }

  /** An entry is about to go, or to be replaced. */
  keep(slot: Slot): void {
    const version = this.#slots.version(slot);
    if (version >= this.#version && version <= this.#last) {
      (this.#missed.add(version, version) as Missed).item = this.#slots.item(slot);
    }
    if (slot === this.#at) this.#at = this.#slots.get(slot, Field.newer);
  }

  /** Undefined at the end. */
  next(): Item | undefined {
    const missed: Missed | undefined = this.#missed.first;
    if (missed !== undefined && missed.at < this.#version) {
      this.#missed.remove(missed);
      return missed.item;
    }
    if (this.#version > this.#last) return undefined;
    const item = this.#slots.item(this.#at);
    this.#at = this.#slots.get(this.#at, Field.newer);
    return item;
  }
}
