/** Records when each node synced its log entries, at frame resolution. */

interface Step {
  readonly at: number;
  /** The last synced index from this time on. */
  readonly durable: number;
}

export class Syncs {
  readonly #steps = new Map<number, Step[]>();

  clear(): void {
    this.#steps.clear();
  }

  /** Calls must be in time order. */
  add(node: number, at: number, durable: number): void {
    const steps = this.#steps.get(node) ?? [];
    if (steps.length === 0) this.#steps.set(node, steps);
    if (steps[steps.length - 1]?.durable !== durable) steps.push({ at, durable });
  }

  /** Discards everything after `at`. */
  cut(at: number): void {
    for (const steps of this.#steps.values()) {
      while (steps.length > 0 && steps[steps.length - 1]!.at > at) steps.pop();
    }
  }

  /** Returns when the node synced entry `index`, or null if the entry is not synced at `at`. */
  since(node: number, index: number, at: number): number | null {
    const steps = this.#steps.get(node) ?? [];
    let i = steps.length - 1;
    while (i >= 0 && steps[i]!.at > at) i--;
    let found: number | null = null;
    for (; i >= 0 && steps[i]!.durable >= index; i--) found = steps[i]!.at;
    return found;
  }
}
