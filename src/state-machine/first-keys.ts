/**
 * How a page of a list is found among keys that stand in no order, and from how many on that is done in steps. All of them are looked
 * at: to keep them sorted would cost each write more than the few lists save.
 */
import type { Steps } from '../wire/long-result.ts';

/** So many keys are looked at in one step. */
export const KEYS_PER_STEP = 4096;

/** How the keys of a page begin, behind which one they stand, and how many there are at most. */
export type Page = readonly [prefix: string, after: string, most: number];

/** The pairs of a page in the order of their keys; `seen` says what is shown of a value, undefined for nothing. */
export function* firstKeys<V, S>(
  pairs: Iterable<readonly [string, V]>,
  [prefix, after, most]: Page,
  seen: (value: V) => S | undefined,
): Steps<[string, S][]> {
  // A key that is removed and written again between two steps comes twice.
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

/** What `finish` makes of the end of some steps. */
export function* andThen<T, R>(steps: Steps<T>, finish: (found: T) => R): Steps<R> {
  return finish(yield* steps);
}
