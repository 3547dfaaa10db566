/** What the commands of an entry have done to the records of a module, in their order; the last command's part can be taken back. */

interface Change<V> {
  readonly key: string;
  /** Null deletes. */
  readonly value: V | null;
  /** The one before it to the same key. */
  readonly before: Change<V> | undefined;
  isLast: boolean;
  /** How many records more there are behind it than before the entry; worked out when somebody asks. */
  growth: number;
}

/** See the file's comment. */
export class Staged<V> {
  #changes: Change<V>[] = [];
  readonly #last = new Map<string, Change<V>>();
  /** So many belong to commands that succeeded. */
  #settled = 0;
  /** So many know their `growth`. */
  #counted = 0;

  get length(): number {
    return this.#changes.length;
  }

  /** Undefined when nobody has changed it. */
  get(key: string): V | null | undefined {
    return this.#last.get(key)?.value;
  }

  set(key: string, value: V | null): void {
    const before = this.#last.get(key);
    const change = { key, value, before, isLast: true, growth: 0 };
    if (before !== undefined) before.isLast = false;
    this.#changes.push(change);
    this.#last.set(key, change);
  }

  /** How many records more there are; `was` tells whether one was there before the entry. */
  growth(was: (key: string) => boolean): number {
    let growth = this.#changes[this.#counted - 1]?.growth ?? 0;
    while (this.#counted < this.length) {
      const change = this.#changes[this.#counted++]!;
      const had = change.before === undefined ? was(change.key) : change.before.value !== null;
      growth += Number(change.value !== null) - Number(had);
      change.growth = growth;
    }
    return growth;
  }

  /** A command ended; what it did stays only if it succeeded. */
  settle(ok: boolean): void {
    if (ok) this.#settled = this.length;
    while (this.length > this.#settled) {
      const { key, before } = this.#changes.pop()!;
      if (before === undefined) this.#last.delete(key);
      else {
        before.isLast = true;
        this.#last.set(key, before);
      }
    }
    this.#counted = Math.min(this.#counted, this.#settled);
  }

  /** Tells what became of each key; what was changed last comes last. */
  tell(put: (key: string, value: V | null) => void): void {
    for (const { key, value, isLast } of this.#changes) if (isLast) put(key, value);
  }

  clear(): void {
    if (this.length === 0) return;
    this.#changes = [];
    this.#last.clear();
    this.#settled = 0;
    this.#counted = 0;
  }
}
