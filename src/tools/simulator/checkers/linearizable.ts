/**
 * A linearizability checker: the search of Wing and Gong with Lowe's memoization, run per key. A
 * call with an unknown outcome is linearized only where the next call needs it.
 */
import { type Call, describeCall, GOOD, type Verdict } from './history.ts';

/** Budget of model steps per key: a few seconds, and at worst a few hundred megabytes. */
const MAX_STEPS = 5_000_000;

/** Returned by `step` if the output is impossible in that state. */
export const ILLEGAL: unique symbol = Symbol('illegal');

/** The sequential specification of an object. States are compared with `===`, inputs as JSON. */
export interface Model<State extends number | string, Input, Output> {
  readonly initial: State;
  /** Calls with different keys are independent. */
  keyOf(input: Input): number | string;
  /**
   * The state after a call. `output` is undefined if the outcome is unknown, which allows any
   * output.
   */
  step(state: State, input: Input, output: Output | undefined): State | typeof ILLEGAL;
}

/** A `bad` key takes precedence over an `undecided` one. */
export function checkLinearizable<State extends number | string, Input, Output>(
  model: Model<State, Input, Output>,
  calls: readonly Call<Input, Output>[],
  maxSteps: number = MAX_STEPS,
): Verdict {
  let worst = GOOD;
  for (const ofKey of Map.groupBy(calls, ({ input }) => model.keyOf(input)).values()) {
    const verdict = new Search(model, ofKey).run(maxSteps);
    if (verdict.status === 'bad') return verdict;
    if (verdict.status === 'undecided') worst = verdict;
  }
  return worst;
}

/** A search state: the relevant summary of a partial linearization. */
interface SearchState<State> {
  readonly state: State;
  /**
   * The known calls that may come next: not linearized yet, and not preceded by another such call.
   */
  readonly open: readonly number[];
  /** The first known call that is neither linearized nor open. */
  readonly next: number;
  /** The earliest end of an open call. */
  readonly horizon: number;
  /** A bit for each unknown call that is linearized. */
  readonly used: bigint;
  /** The state before the last call, if that call is unknown. */
  readonly without?: State;
}

class Search<State extends number | string, Input, Output> {
  readonly #model: Model<State, Input, Output>;
  readonly #known: readonly Call<Input, Output>[];
  /** Unknown calls grouped by input, each with its bit. A group is linearized in start order. */
  readonly #unknown: readonly (readonly { call: Call<Input, Output>; bit: bigint }[])[];
  /**
   * Memo: the sets of unknown calls with which each combination of open calls and state was
   * reached.
   */
  readonly #tried = new Map<string, bigint[]>();
  #steps = 0;

  constructor(model: Model<State, Input, Output>, calls: readonly Call<Input, Output>[]) {
    const sorted = [...calls].sort((a, b) => a.begunAt - b.begunAt);
    this.#model = model;
    this.#known = sorted.filter(({ ending }) => ending === 'ok');
    const unknown = sorted
      .filter(({ ending }) => ending === 'unknown')
      .map((call, at) => ({ call, bit: 1n << BigInt(at) }));
    this.#unknown = [...Map.groupBy(unknown, ({ call }) => JSON.stringify(call.input)).values()];
  }

  run(maxSteps: number): Verdict {
    let furthest = this.#opened(this.#model.initial, [], 0, 0n);
    const path: Iterator<SearchState<State>>[] = [[furthest].values()];
    while (path.length > 0) {
      if (this.#steps > maxSteps)
        return { status: 'undecided', why: `gave up ${this.#describe(furthest)}` };
      const { done, value } = path.at(-1)!.next();
      if (done) path.pop();
      else if (value.open.length === 0) return GOOD;
      else if (this.#isNew(value)) {
        if (placed(value) > placed(furthest)) furthest = value;
        path.push(this.#successors(value));
      }
    }
    return { status: 'bad', why: `not linearizable: no call fits ${this.#describe(furthest)}` };
  }

  *#successors(from: SearchState<State>): Generator<SearchState<State>> {
    for (const at of from.open) {
      const state = this.#step(from, this.#known[at]!);
      if (state === ILLEGAL) continue;
      const others = from.open.filter((other) => other !== at);
      yield this.#opened(state, others, from.next, from.used);
    }
    for (const alike of this.#unknown) {
      const first = alike.find(({ bit }) => (from.used & bit) === 0n);
      if (first === undefined || first.call.begunAt > from.horizon) continue;
      const state = this.#step(from, first.call);
      if (state === ILLEGAL || state === from.state) continue;
      yield { ...from, state, used: from.used | first.bit, without: from.state };
    }
  }

  /**
   * Also prunes a call that gives the same state without the preceding unknown call, because that
   * order is tried separately.
   */
  #step(from: SearchState<State>, { input, output }: Call<Input, Output>): State | typeof ILLEGAL {
    this.#steps++;
    const state = this.#model.step(from.state, input, output);
    if (from.without === undefined) return state;
    return state === this.#model.step(from.without, input, output) ? ILLEGAL : state;
  }

  /** Extends `open` with the calls from `next` on that no open call precedes. */
  #opened(state: State, open: number[], next: number, used: bigint): SearchState<State> {
    const known = this.#known;
    let horizon = open.reduce((first, at) => Math.min(first, known[at]!.endedAt), Infinity);
    for (; next < known.length && known[next]!.begunAt <= horizon; next++) {
      open.push(next);
      horizon = Math.min(horizon, known[next]!.endedAt);
    }
    return { state, open, next, horizon, used };
  }

  /** An earlier visit that used a subset of these unknown calls subsumes this one. */
  #isNew({ state, open, used }: SearchState<State>): boolean {
    const key = `${open} ${state}`;
    const earlier = this.#tried.get(key) ?? [];
    this.#steps += earlier.length;
    if (earlier.some((fewer) => (fewer & used) === fewer)) return false;
    earlier.push(used);
    this.#tried.set(key, earlier);
    return true;
  }

  #describe(searchState: SearchState<State>): string {
    const open = searchState.open.map((at) => `\n  ${describeCall(this.#known[at]!)}`);
    return `after ${placed(searchState)} of ${this.#known.length} calls, in the state ${searchState.state}:${open.join('')}`;
  }
}

function placed({ next, open }: SearchState<unknown>): number {
  return next - open.length;
}
