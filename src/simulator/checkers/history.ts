/** What clients asked and what they heard, in the order in which it happened, and what a checker says about it. */

/** What a client knows of a call: it took effect, it never will, or it may at any time after it began. */
export type Ending = 'ok' | 'fail' | 'unknown';

/** One call of a client. One call precedes another if it ended before the other began. */
export interface Call<Input, Output> {
  readonly input: Input;
  readonly begunAt: number;
  /** Infinity while the ending is `unknown`. */
  readonly endedAt: number;
  readonly ending: Ending;
  /** Only a call that is `ok` has one. */
  readonly output?: Output | undefined;
}

/** A call that has begun. It stays `unknown` unless it is told otherwise. */
export interface OpenCall<Output> {
  ok(output: Output): void;
  fail(): void;
}

/** A checker's answer. `undecided` means that it ran out of work, and is never a pass. */
export type Verdict =
  | { readonly status: 'good' }
  | { readonly status: 'bad' | 'undecided'; readonly why: string };

/** Nothing is wrong. */
export const GOOD: Verdict = { status: 'good' };

/** Records the calls of clients in one process. Its clock counts events, so it has no ties and cannot jump. */
export class History<Input, Output> {
  readonly #calls: Call<Input, Output>[] = [];
  #clock = 0;

  /** In the order in which they began. */
  get calls(): readonly Call<Input, Output>[] {
    return this.#calls;
  }

  /** To be called before anything is sent. */
  begin(input: Input): OpenCall<Output> {
    const begunAt = ++this.#clock;
    const at = this.#calls.push({ input, begunAt, endedAt: Infinity, ending: 'unknown' }) - 1;
    const end = (ending: Ending, output?: Output): void => {
      this.#calls[at] = { input, begunAt, endedAt: ++this.#clock, ending, output };
    };
    return { ok: (output) => end('ok', output), fail: () => end('fail') };
  }
}

/** A call in one line, for the reason of a verdict. */
export function describeCall(call: Call<unknown, unknown>): string {
  const { input, begunAt, endedAt, ending, output } = call;
  const heard = ending === 'ok' && output !== undefined ? JSON.stringify(output) : ending;
  return `[${begunAt}..${endedAt === Infinity ? '' : endedAt}] ${JSON.stringify(input)} -> ${heard}`;
}

/** The items by their keys, each group in the order of `items`. */
export function groupBy<Key, Item>(
  items: Iterable<Item>,
  keyOf: (item: Item) => Key,
): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}
