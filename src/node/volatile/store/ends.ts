/** Which entry of volatile caches ends next: a binary heap of slots, in which equal moments are ordered by version. */
import { Field, type Slot, type Slots } from './slots.ts';

/** See the file's comment. */
export class Ends {
  readonly #slots: Slots;
  readonly #heap: Slot[] = [];

  constructor(slots: Slots) {
    this.#slots = slots;
  }

  get first(): Slot {
    return this.#heap[0] ?? 0;
  }

  add(slot: Slot): void {
    this.#rise(slot, this.#heap.length);
  }

  /** The hole sinks to the bottom, from where the last one rises. */
  remove(slot: Slot): void {
    const heap = this.#heap;
    const last = heap.pop()!;
    if (last === slot) return;
    let hole = this.#slots.get(slot, Field.place);
    for (let child = 2 * hole + 1; child < heap.length; child = 2 * hole + 1) {
      if (child + 1 < heap.length && this.#isBefore(heap[child + 1]!, heap[child]!)) child++;
      this.#put(heap[child]!, hole);
      hole = child;
    }
    this.#rise(last, hole);
  }

  #rise(slot: Slot, from: number): void {
    let hole = from;
    while (hole > 0 && this.#isBefore(slot, this.#heap[(hole - 1) >> 1]!)) {
      this.#put(this.#heap[(hole - 1) >> 1]!, hole);
      hole = (hole - 1) >> 1;
    }
    this.#put(slot, hole);
  }

  #put(slot: Slot, place: number): void {
    this.#heap[place] = slot;
    this.#slots.set(slot, Field.place, place);
  }

  #isBefore(one: Slot, other: Slot): boolean {
    const slots = this.#slots;
    return (
      (slots.endsAt(one) - slots.endsAt(other) || slots.version(one) - slots.version(other)) < 0
    );
  }
}
