/** Histories of client calls, and the verdicts of checkers. */

/**
 * `ok`: the call took effect. `fail`: it never will. `unknown`: it may take effect at any time
 * after it began.
 */
export type CallStatus = 'ok' | 'fail' | 'unknown';

/** One call of a client. One call precedes another if it ended before the other began. */
export interface Call<Input, Output> {
  readonly input: Input;
  readonly begunAt: number;
  /** Infinity while the call is `unknown`. */
  readonly endedAt: number;
  readonly ending: CallStatus;
  /** Set only if the call is `ok`. */
  readonly output?: Output | undefined;
}

/** A call in progress. It stays `unknown` until one of these methods is called. */
export interface OpenCall<Output> {
  ok(output: Output): void;
  fail(): void;
}

/** `undecided` means that the checker exhausted its budget. It is never a pass. */
export type Verdict =
  { readonly status: 'good' } | { readonly status: 'bad' | 'undecided'; readonly why: string };

export const GOOD: Verdict = { status: 'good' };

/**
 * Records the calls of clients in one process. It uses a logical clock, which has no ties or jumps.
 */
export class History<Input, Output> {
  readonly #calls: Call<Input, Output>[] = [];
  #clock = 0;

  /** In the order in which they began. */
  get calls(): readonly Call<Input, Output>[] {
    return this.#calls;
  }

  begin(input: Input): OpenCall<Output> {
    const begunAt = ++this.#clock;
    const at = this.#calls.push({ input, begunAt, endedAt: Infinity, ending: 'unknown' }) - 1;
    const end = (ending: CallStatus, output?: Output): void => {
      this.#calls[at] = { input, begunAt, endedAt: ++this.#clock, ending, output };
    };
    return { ok: (output) => end('ok', output), fail: () => end('fail') };
  }
}

export function describeCall(call: Call<unknown, unknown>): string {
  const { input, begunAt, endedAt, ending, output } = call;
  const result = ending === 'ok' && output !== undefined ? JSON.stringify(output) : ending;
  return `[${begunAt}..${endedAt === Infinity ? '' : endedAt}] ${JSON.stringify(input)} -> ${result}`;
}
