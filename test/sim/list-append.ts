/** Judges transactions that read lists and append to them: strictly serializable if their dependencies and real time make no cycle. */

/** A read saw `list`; an append added `value`, which nobody else adds. */
export type ListOperation =
  | { readonly key: number; readonly list: readonly number[] }
  | { readonly key: number; readonly value: number };

/** A transaction whose commit succeeded. */
export interface Committed {
  readonly begunAt: number;
  readonly endedAt: number;
  readonly operations: readonly ListOperation[];
}

type Lists = readonly (readonly number[])[];

/** What is wrong with a history that led to `lists`; null for nothing. */
export function anomalyIn(history: readonly Committed[], lists: Lists): string | null {
  const writers = new Map<number, Committed>();
  for (const one of history)
    for (const done of one.operations) if ('value' in done) writers.set(done.value, one);
  if (String(lists.flat().sort()) !== String([...writers.keys()].sort()))
    return 'an append was lost, doubled, or left by a transaction that failed';
  const before = new Map(history.map((one) => [one, new Set<Committed>()]));
  const order = (first?: Committed, second?: Committed): void => {
    if (first && second && first !== second) before.get(second)!.add(first);
  };
  for (const one of history) {
    for (const done of one.operations) {
      const whole = lists[done.key]!;
      const seen = 'list' in done ? done.list.length : whole.indexOf(done.value);
      if ('list' in done && String(done.list) !== String(whole.slice(0, seen)))
        return 'a read saw a list that never was';
      order(writers.get(whole[seen - 1]!), one);
      order(one, writers.get(whole[seen]!));
    }
  }
  return hasOrder(before) ? null : 'a cycle';
}

function hasOrder(before: Map<Committed, ReadonlySet<Committed>>): boolean {
  while (before.size > 0) {
    const left = [...before.keys()];
    const firstEnd = Math.min(...left.map(({ endedAt }) => endedAt));
    const free = left.filter(
      (one) => one.begunAt <= firstEnd && ![...before.get(one)!].some((other) => before.has(other)),
    );
    if (free.length === 0) return false;
    for (const one of free) before.delete(one);
  }
  return true;
}
