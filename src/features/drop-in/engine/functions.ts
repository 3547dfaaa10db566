/** An application's scalar, aggregate and window functions. Their exceptions are thrown by the calling statement. */

import { DETERMINISTIC, DIRECT_ONLY, SQLITE, UTF8 } from '../../../../wasm/sqlite/codes.ts';
import type { Pointer } from '../../../../wasm/sqlite/exports.ts';
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import type { LocalDatabase } from './database.ts';
import { pointerTo } from './host-functions.ts';
import { readArguments, setResult, withText } from './values.ts';

export interface Signature {
  readonly name: string;
  /** -1 accepts any number. */
  readonly argumentCount: number;
  readonly deterministic: boolean;
  readonly directOnly: boolean;
  /** Whether every INTEGER argument is a `bigint`. */
  readonly bigints: boolean;
}

export type Scalar = (args: SqlValue[]) => BoundValue;

export interface Aggregate {
  start(): unknown;
  /** Returns the next accumulator. */
  step(accumulator: unknown, args: SqlValue[]): unknown;
  /** With it, the aggregate is also a window function. */
  readonly inverse: ((accumulator: unknown, args: SqlValue[]) => unknown) | undefined;
  result(accumulator: unknown): BoundValue;
}

export function defineFunction(local: LocalDatabase, signature: Signature, scalar: Scalar): void {
  registryOf(local).define({ signature, scalar });
}

export function defineAggregate(
  local: LocalDatabase,
  signature: Signature,
  aggregate: Aggregate,
): void {
  registryOf(local).define({ signature, aggregate });
}

interface Definition {
  readonly signature: Signature;
  readonly scalar?: Scalar;
  readonly aggregate?: Aggregate;
}

/** One group or window partition. */
interface Group {
  accumulator: unknown;
  /** Whether its result was read as a window's, so that the final call only frees it. */
  isWindow: boolean;
}

type Callback = 'call' | 'step' | 'inverse' | 'value' | 'final' | 'destroy';

const registries = new WeakMap<LocalDatabase, Registry>();

function registryOf(local: LocalDatabase): Registry {
  if (!registries.has(local)) registries.set(local, new Registry(local));
  return registries.get(local)!;
}

class Registry {
  readonly #local: LocalDatabase;
  readonly #pointers: Readonly<Record<Callback, number>>;
  /** By the function's user data. */
  readonly #definitions = new Map<number, Definition>();
  /** By the address of the aggregate context. */
  readonly #groups = new Map<Pointer, Group>();
  #nextId = 1;

  constructor(local: LocalDatabase) {
    this.#local = local;
    this.#pointers = {
      call: this.#callback(3, ({ signature, scalar }, context, count, values) => {
        const args = readArguments(local.instance, count, values, signature.bigints);
        setResult(local.instance, context, scalar!(args));
      }),
      step: this.#callback(3, (...args) => this.#accumulate('step', ...args)),
      inverse: this.#callback(3, (...args) => this.#accumulate('inverse', ...args)),
      value: this.#callback(1, ({ aggregate }, context) => {
        const group = this.#group(aggregate!, context);
        group.isWindow = true;
        setResult(local.instance, context, aggregate!.result(group.accumulator));
      }),
      final: this.#callback(1, ({ aggregate }, context) => this.#finish(aggregate!, context)),
      destroy: pointerTo(local, 1, 'void', (id) => this.#definitions.delete(id)),
    };
  }

  define(definition: Definition): void {
    const local = this.#local;
    const { x, db } = local;
    const { name, argumentCount, deterministic, directOnly } = definition.signature;
    const { call, step, inverse, value, final, destroy } = this.#pointers;
    const flags = UTF8 | (deterministic ? DETERMINISTIC : 0) | (directOnly ? DIRECT_ONLY : 0);
    const id = this.#nextId++;
    this.#definitions.set(id, definition);
    const rc = withText(local.instance, name, (text): number => {
      const head = [db, text, argumentCount, flags, id] as const;
      if (definition.scalar) return x.sqlite3_create_function_v2(...head, call, 0, 0, destroy);
      const window = definition.aggregate?.inverse ? [value, inverse] : [0, 0];
      return x['sqlite3_create_window_function']!(...head, step, final, ...window, destroy);
    });
    local.check(rc);
    local.interventions++;
    const key = `function ${argumentCount} ${name.toLowerCase()}`;
    local.definitions.set(key, (other) => registryOf(other).define(definition));
    local.applicationNames.add(name.toLowerCase());
    if (definition.scalar && !deterministic) local.nondeterministicNames.add(name.toLowerCase());
  }

  #callback(
    parameters: number,
    run: (definition: Definition, context: Pointer, count: number, values: Pointer) => void,
  ): number {
    const local = this.#local;
    return pointerTo(local, parameters, 'void', (context, count, values) => {
      local.interventions++;
      try {
        run(this.#definitions.get(local.x['sqlite3_user_data']!(context))!, context, count, values);
      } catch (error) {
        local.fail(error);
        local.x.sqlite3_result_error_code(context, SQLITE.ERROR);
      }
    });
  }

  #accumulate(
    method: 'step' | 'inverse',
    { signature, aggregate }: Definition,
    context: Pointer,
    count: number,
    values: Pointer,
  ): void {
    const group = this.#group(aggregate!, context);
    const args = readArguments(this.#local.instance, count, values, signature.bigints);
    group.accumulator = aggregate![method]!(group.accumulator, args);
  }

  #finish(aggregate: Aggregate, context: Pointer): void {
    const local = this.#local;
    const address = this.#address(context);
    const group = this.#groups.get(address);
    this.#groups.delete(address);
    // SQLite also finishes the groups of a statement that has failed or is reset.
    if (group?.isWindow || local.hasFailed || local.depth === 0) return;
    const accumulator = group ? group.accumulator : aggregate.start();
    setResult(local.instance, context, aggregate.result(accumulator));
  }

  #group(aggregate: Aggregate, context: Pointer): Group {
    const address = this.#address(context);
    let group = this.#groups.get(address);
    if (group === undefined) {
      group = { accumulator: aggregate.start(), isWindow: false };
      this.#groups.set(address, group);
    }
    return group;
  }

  #address(context: Pointer): Pointer {
    const address: Pointer = this.#local.x['sqlite3_aggregate_context']!(context, 1);
    if (address === 0) throw this.#local.errorOf(SQLITE.NOMEM);
    return address;
  }
}
