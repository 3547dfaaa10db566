/**
 * Lets each frame of forwarded writes in once. Of one that came twice, a copy could be refused while the other is proposed: its asker
 * would say `not-applied` of a write that takes effect (rule C2).
 */

/** A frame that so many others have overtaken is as good as lost. */
const REMEMBERED = 256;

/** Of one connection, over which the ids of writes only grow. */
export class TakenFrames {
  readonly #ids = new Set<number>();
  #forgotten = 0;

  /** The writes of a frame; none when it was here before. */
  admit<Write extends { readonly id: number }>(writes: readonly Write[]): readonly Write[] {
    const id = writes[0]?.id ?? 0;
    if (id <= this.#forgotten || this.#ids.has(id)) return [];
    if (this.#ids.add(id).size > REMEMBERED) {
      const [oldest] = this.#ids;
      this.#ids.delete(oldest!);
      this.#forgotten = Math.max(this.#forgotten, oldest!);
    }
    return writes;
  }
}
