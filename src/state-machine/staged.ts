/**
 * The uncommitted changes of one entry to a module's records, in order. Those of the current
 * command can be undone.
 */

interface Change<V> {
  readonly key: string;
  /** Null deletes. */
  readonly value: V | null;
  /** The previous change to the same key. */
  readonly before: Change<V> | undefined;
  isLast: boolean;
  /** Net number of records added by the entry up to this change. Computed on demand. */
  growth: number;
}

export class Staged<V> {
  #changes: Change<V>[] = [];
  readonly #last = new Map<string, Change<V>>();
  /** Number of changes by commands that succeeded. */
  #settled = 0;
  /** Number of changes whose `growth` is computed. */
  #counted = 0;

  get length(): number {
    return this.#changes.length;
  }

  /** Undefined if the entry has not changed the key. */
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

  /** Net number of records added. `was` reports whether a key existed before the entry. */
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

  /** Ends a command. Its changes stay only if it succeeded. */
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

  /** Visits the final value of each key, in the order of the last changes. */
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
