/**
 * Finds one result page among unordered keys, in slices. It scans all keys: keeping them sorted
 * would cost each write more than the rare listings save.
 */
import type { Steps } from '../../wire/long-result.ts';

export const KEYS_PER_STEP = 4096;

/** The key prefix, the exclusive lower bound, and the maximum number of keys. */
export type Page = readonly [prefix: string, after: string, most: number];

/**
 * The pairs of a result page, in key order. `seen` maps a value to its visible form, or to
 * undefined to omit it.
 */
export function* firstKeys<V, S>(
  pairs: Iterable<readonly [string, V]>,
  [prefix, after, most]: Page,
  seen: (value: V) => S | undefined,
): Steps<[string, S][]> {
  // A key that is removed and written again between two steps is visited twice.
  let found = new Map<string, S>();
  const first = (): [string, S][] => [...found].sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, most);
  let last: string | undefined;
  let count = 0;
  for (const [key, value] of pairs) {
    const fits = (last === undefined || key <= last) && key > after && key.startsWith(prefix);
    const shown = fits ? seen(value) : undefined;
    if (++count % KEYS_PER_STEP === 0) yield;
    if (shown === undefined || found.set(key, shown).size < 2 * most) continue;
    const kept = first();
    found = new Map(kept);
    last = kept.at(-1)![0];
  }
  return first();
}

/** Maps the result of `steps`. */
export function* andThen<T, R>(steps: Steps<T>, finish: (found: T) => R): Steps<R> {
  return finish(yield* steps);
}
