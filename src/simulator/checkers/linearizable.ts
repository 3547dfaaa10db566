/**
 * Whether a history is linearizable, key by key, and how much work is spent on the question. It is the search of Wing and Gong
 * with Lowe's memory of the situations that were tried. A call of unknown outcome is placed only where the next call needs it.
 */
import { type Call, describeCall, GOOD, groupBy, type Verdict } from './history.ts';

/** Steps of the model that one key may take: a few seconds, and some hundred megabytes at worst. */
const MAX_STEPS = 5_000_000;

/** What a step gives when the call cannot have had its output in that state. */
export const ILLEGAL: unique symbol = Symbol('illegal');

/** The sequential specification of an object. States are compared with `===`, inputs as JSON. */
export interface Model<State extends number | string, Input, Output> {
  readonly initial: State;
  /** Calls with different keys do not influence each other. */
  keyOf(input: Input): number | string;
  /** The state after a call. `output` is undefined when the outcome is unknown: any output will do. */
  step(state: State, input: Input, output: Output | undefined): State | typeof ILLEGAL;
}

/** Judges `calls` by `model`. A key that is bad counts before one that is undecided. */
export function checkLinearizable<State extends number | string, Input, Output>(
  model: Model<State, Input, Output>,
  calls: readonly Call<Input, Output>[],
  maxSteps: number = MAX_STEPS,
): Verdict {
  let worst = GOOD;
  for (const ofKey of groupBy(calls, ({ input }) => model.keyOf(input)).values()) {
    const verdict = new Search(model, ofKey).run(maxSteps);
    if (verdict.status === 'bad') return verdict;
    if (verdict.status === 'undecided') worst = verdict;
  }
  return worst;
}

/** Some calls have been put in an order; this is all that matters of it. */
interface Situation<State> {
  readonly state: State;
  /** The known calls that may come next: they have no place yet, and no call without a place precedes them. */
  readonly open: readonly number[];
  /** The first known call that is neither placed nor open. */
  readonly next: number;
  /** When the first of the open calls ends. */
  readonly horizon: number;
  /** A bit for each unknown call that is placed. */
  readonly used: bigint;
  /** The state before the last call, if that is an unknown one. */
  readonly without?: State;
}

class Search<State extends number | string, Input, Output> {
  readonly #model: Model<State, Input, Output>;
  readonly #known: readonly Call<Input, Output>[];
  /** Unknown calls that ask the same, each with its bit: they are placed in the order in which they began. */
  readonly #unknown: readonly (readonly { call: Call<Input, Output>; bit: bigint }[])[];
  /** By open calls and state, the sets of unknown calls with which that was reached. */
  readonly #tried = new Map<string, bigint[]>();
  #steps = 0;

  constructor(model: Model<State, Input, Output>, calls: readonly Call<Input, Output>[]) {
    const sorted = [...calls].sort((a, b) => a.begunAt - b.begunAt);
    this.#model = model;
    this.#known = sorted.filter(({ ending }) => ending === 'ok');
    const unknown = sorted
      .filter(({ ending }) => ending === 'unknown')
      .map((call, at) => ({ call, bit: 1n << BigInt(at) }));
    this.#unknown = [...groupBy(unknown, ({ call }) => JSON.stringify(call.input)).values()];
  }

  run(maxSteps: number): Verdict {
    let furthest = this.#opened(this.#model.initial, [], 0, 0n);
    const path: Iterator<Situation<State>>[] = [[furthest].values()];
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

  *#successors(from: Situation<State>): Generator<Situation<State>> {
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

  /** Also refuses a call that does the same without the unknown one before it: that order is tried by itself. */
  #step(from: Situation<State>, { input, output }: Call<Input, Output>): State | typeof ILLEGAL {
    this.#steps++;
    const state = this.#model.step(from.state, input, output);
    if (from.without === undefined) return state;
    return state === this.#model.step(from.without, input, output) ? ILLEGAL : state;
  }

  /** Adds to `open` the calls from `next` on that none of them precedes. */
  #opened(state: State, open: number[], next: number, used: bigint): Situation<State> {
    const known = this.#known;
    let horizon = open.reduce((first, at) => Math.min(first, known[at]!.endedAt), Infinity);
    for (; next < known.length && known[next]!.begunAt <= horizon; next++) {
      open.push(next);
      horizon = Math.min(horizon, known[next]!.endedAt);
    }
    return { state, open, next, horizon, used };
  }

  /** Whoever came here with fewer unknown calls could do all that this situation can. */
  #isNew({ state, open, used }: Situation<State>): boolean {
    const key = `${open} ${state}`;
    const earlier = this.#tried.get(key) ?? [];
    this.#steps += earlier.length;
    if (earlier.some((fewer) => (fewer & used) === fewer)) return false;
    earlier.push(used);
    this.#tried.set(key, earlier);
    return true;
  }

  #describe(situation: Situation<State>): string {
    const open = situation.open.map((at) => `\n  ${describeCall(this.#known[at]!)}`);
    return `after ${placed(situation)} of ${this.#known.length} calls, in the state ${situation.state}:${open.join('')}`;
  }
}

function placed({ next, open }: Situation<unknown>): number {
  return next - open.length;
}
