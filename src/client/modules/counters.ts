/** The client of `db.counter()` and `db.counters()`. */

import { type Outcome, QuorliteError } from '../../util/error.ts';
import type { ListOptions } from '../../wire/module-operation.ts';
import {
  type CounterChange,
  counterCall,
  GET,
  type Integer,
  LIST,
} from '../../wire/modules/counters.ts';
import { checkOptions, FENCED_OPTIONS, READ_OPTIONS } from '../call-options.ts';
import { type ModuleCalls, refuseConditionWithLock } from '../module-calls.ts';
import type { FencingOptions, ReadOptions } from '../statements.ts';

/** The result of a counter write. */
export interface CounterResult {
  /** The counter's value after the call. */
  readonly value: Integer;
  /** False if `min` or `max` prevented the change, or there was nothing to delete. */
  readonly changed: boolean;
  /** The log index of the write. */
  readonly index: number;
}

/** Options for `Counter.add`. */
export interface AddOptions extends FencingOptions, Pick<CounterChange, 'ttlMs' | 'min' | 'max'> {}

/** Options for `Counter.set`. */
export interface SetOptions extends FencingOptions, Pick<CounterChange, 'ttlMs'> {}

/**
 * An atomic signed 64-bit counter, returned by `db.counter(name)`. A counter that was never set, was deleted or has
 * expired reads as 0.
 */
export interface Counter {
  /**
   * Atomically adds `by` (default 1). If the result would be outside `min` and `max`, the counter is unchanged and
   * `changed` is false. `ttlMs` applies only if this call creates the counter. Throws `COUNTER_OVERFLOW` if the result
   * does not fit in 64 bits.
   *
   * @example
   * const { changed } = await db.counter(`tries:${ip}`).add(1, { max: 10, ttlMs: 60_000 });
   */
  add(by?: Integer, options?: AddOptions): Promise<CounterResult>;
  /** Returns the current value. Values beyond ±(2^53 − 1) are bigints. */
  get(options?: ReadOptions): Promise<Integer>;
  /** Sets the value and replaces the TTL. Without `ttlMs`, the counter does not expire. */
  set(value: Integer, options?: SetOptions): Promise<CounterResult>;
  /** Deletes the counter. `changed` is false if it did not exist. */
  delete(options?: FencingOptions): Promise<CounterResult>;
}

/** A counter, as listed by `db.counters`. */
export interface CounterEntry {
  /** The counter name. */
  readonly name: string;
  /** The current value. */
  readonly value: Integer;
}

const SET_OPTIONS: readonly string[] = ['ttlMs', ...FENCED_OPTIONS];
const ADD_OPTIONS: readonly string[] = ['min', 'max', ...SET_OPTIONS];

export function createCounterList({
  list,
}: ModuleCalls): (options?: ListOptions & ReadOptions) => Promise<CounterEntry[]> {
  return async (options) =>
    (await list(LIST, [], options)).map(([name, value]) => ({ name, value }) as CounterEntry);
}

export function createCounters({ write, read }: ModuleCalls): (name: string) => Counter {
  return (counter) => {
    async function change(
      what: CounterChange,
      options: FencingOptions | undefined,
      names: readonly string[],
    ): Promise<CounterResult> {
      checkOptions('this write to a counter', options, names);
      refuseConditionWithLock(options, what.min ?? what.max);
      const { rows, rowsAffected, index } = await write(counterCall(what), options);
      return { value: valueIn(rows, 'applied'), changed: rowsAffected > 0, index };
    }

    return {
      add: (add = 1, options) => {
        const { ttlMs, min, max } = options ?? {};
        return change({ counter, add, ttlMs, min, max }, options, ADD_OPTIONS);
      },
      set: (set, options) => change({ counter, set, ttlMs: options?.ttlMs }, options, SET_OPTIONS),
      delete: (options) => change({ counter, delete: true }, options, FENCED_OPTIONS),
      async get(options) {
        checkOptions('get', options, READ_OPTIONS);
        const rows = await read({ operation: GET, params: [counter] }, options);
        return valueIn(rows, 'not-applied');
      },
    };
  };
}

function valueIn(rows: readonly (readonly unknown[])[], outcome: Outcome): Integer {
  const value = rows[0]?.[0];
  if (value !== undefined) return value as Integer;
  throw new QuorliteError('CORRUPT', "the response lacks the counter's value", { outcome });
}
