/**
 * The `lastInsertRowid` values of a concurrent transaction. Overlapping inserts into one table get the same id at first,
 * so all but one would conflict. If the application has read none of the ids, the commit may change them instead, and a
 * later read gets the final one.
 */
import { QuorliteError } from '../../util/error.ts';
import type { CommandOutcome, StatementResult } from '../../wire/result.ts';

type RowId = number | bigint;

/** The commit returns the final ids, and its result should be small enough to be kept for a retry. */
const IDS_MAX = 256;
const INSPECT = Symbol.for('nodejs.util.inspect.custom');

export class RowIds {
  /** By result, in statement order. */
  readonly #ids = new Map<StatementResult, RowId>();
  #areFrozen = false;
  #areKnown = true;

  add(results: readonly StatementResult[]): void {
    if (this.#areFrozen) return;
    for (const result of results)
      if (result.lastInsertRowid !== 0) this.#ids.set(result, result.lastInsertRowid);
    if (this.#ids.size > IDS_MAX) this.freeze();
  }

  /** Makes the commit conflict unless every id stays the same. */
  freeze(): void {
    this.#areFrozen = true;
  }

  /** Returns a function that reads the id of `result`, or null if that id cannot change. */
  expose(result: StatementResult): (() => RowId) | null {
    if (this.#areFrozen || !this.#ids.has(result)) return null;
    return () => {
      if (!this.#areKnown) throw notKnown();
      this.freeze();
      return this.#ids.get(result)!;
    };
  }

  /** Lets the commit change the ids, which are then unknown until `settle`. Returns false if they are frozen, or there are none. */
  allowRenumbering(): boolean {
    if (this.#areFrozen || this.#ids.size === 0) return false;
    this.#areKnown = false;
    return true;
  }

  /** Takes the outcome of the commit that `allowRenumbering` allowed to change the ids. */
  settle(outcome: CommandOutcome): void {
    this.#areKnown = outcome.ok || outcome.error.outcome === 'not-applied';
    if (!outcome.ok || outcome.result.type !== 'statements') return;
    const finals = outcome.result.results as readonly StatementResult[];
    for (const [at, result] of [...this.#ids.keys()].entries())
      this.#ids.set(result, finals[at]!.lastInsertRowid);
  }
}

const READ_ID = Symbol('readId');
/** Shared by all results. V8 would keep a getter for each one, and with it the transaction, until a full collection. */
const LAZY_ID: PropertyDescriptor = {
  get(this: { [READ_ID](): RowId }): RowId {
    return this[READ_ID]();
  },
  enumerable: true,
  configurable: true,
};

function inspect(this: object): object {
  return { ...this };
}

/** Makes `lastInsertRowid` a getter. Logging the result shows its value. */
export function withLazyRowId<R extends object>(result: R, get: () => RowId): R {
  Object.defineProperty(result, 'lastInsertRowid', LAZY_ID);
  Object.defineProperty(result, READ_ID, { value: get });
  return Object.defineProperty(result, INSPECT, { value: inspect });
}

/** Copies a result with other rows, without reading a lazy `lastInsertRowid`. */
export function withRows<R extends { readonly rows: unknown }, Rows>(
  result: R,
  rows: Rows,
): Omit<R, 'rows'> & { readonly rows: Rows } {
  if (!(READ_ID in result)) return { ...result, rows };
  const copy = {} as R;
  for (const key of Object.keys(result) as (keyof R)[])
    if (key !== 'lastInsertRowid') copy[key] = result[key];
  return withLazyRowId({ ...copy, rows }, result[READ_ID] as () => RowId);
}

function notKnown(): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'lastInsertRowid is not known: the commit assigns it, and its result has not arrived',
    {
      outcome: 'unknown',
      hint: 'read lastInsertRowid inside the callback, or after the transaction has succeeded',
    },
  );
}
