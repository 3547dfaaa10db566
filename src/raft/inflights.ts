/** Flow control: the window of appends that a follower has not yet acknowledged (rule R7). */
import { assert } from '../util/assert.ts';
import type { LogIndex } from '../wire/entry.ts';

/** A ring buffer of (last index, bytes), in ascending order of index. */
export class Inflights {
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  readonly #lasts: number[] = [];
  readonly #sizes: number[] = [];
  #start = 0;
  #count = 0;
  #bytes = 0;

  constructor(maxMessages: number, maxBytes: number) {
    assert(maxMessages > 0 && maxBytes > 0, 'a window has room');
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** One message may exceed the byte limit, so that an entry of any size can be sent. */
  get full(): boolean {
    return this.#count >= this.#maxMessages || this.#bytes >= this.#maxBytes;
  }

  add(last: LogIndex, bytes: number): void {
    assert(!this.full, 'an append was sent beyond the window');
    const slot = (this.#start + this.#count) % this.#maxMessages;
    this.#lasts[slot] = last;
    this.#sizes[slot] = bytes;
    this.#count++;
    this.#bytes += bytes;
  }

  freeTo(index: LogIndex): void {
    while (this.#count > 0 && this.#lasts[this.#start]! <= index) {
      this.#bytes -= this.#sizes[this.#start]!;
      this.#start = (this.#start + 1) % this.#maxMessages;
      this.#count--;
    }
  }

  clear(): void {
    this.#start = 0;
    this.#count = 0;
    this.#bytes = 0;
  }
}
