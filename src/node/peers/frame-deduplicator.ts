/**
 * Deduplicates frames of forwarded writes. Otherwise one copy could be rejected while the other is
 * proposed, and the follower would report `not-applied` for a write that takes effect (rule C2).
 */

/** A frame that this many others have overtaken is treated as lost. */
const WINDOW = 256;

/** One per connection, on which write ids only increase. */
export class FrameDeduplicator {
  readonly #ids = new Set<number>();
  #forgotten = 0;

  /** Returns the writes of a frame, or none for a duplicate. */
  admit<Write extends { readonly id: number }>(writes: readonly Write[]): readonly Write[] {
    const id = writes[0]?.id ?? 0;
    if (id <= this.#forgotten || this.#ids.has(id)) return [];
    if (this.#ids.add(id).size > WINDOW) {
      const [oldest] = this.#ids;
      this.#ids.delete(oldest!);
      this.#forgotten = Math.max(this.#forgotten, oldest!);
    }
    return writes;
  }
}
