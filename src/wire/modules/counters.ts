/** Counter operations: codes, roles and positional arguments. Omitted arguments are null. */
import { badRequest } from '../../util/error.ts';
import type { ModuleCall, ModuleOperation } from '../module-operation.ts';

/** Name, amount, ttlMs, min, max. */
export const ADD: ModuleOperation = { code: 32, name: 'counters.add', since: 2, role: 'write' };
/** Name, value, ttlMs. */
export const SET: ModuleOperation = { code: 33, name: 'counters.set', since: 2, role: 'write' };
/** Name. */
export const DELETE: ModuleOperation = {
  code: 34,
  name: 'counters.delete',
  since: 2,
  role: 'write',
};
/** Name. */
export const GET: ModuleOperation = { code: 35, name: 'counters.get', since: 2, role: 'read' };
/** Prefix, after, limit. Returns rows of name and value. */
export const LIST: ModuleOperation = { code: 36, name: 'counters.list', since: 2, role: 'read' };

export const COUNTER_OPERATIONS: readonly ModuleOperation[] = [ADD, SET, DELETE, GET, LIST];

/** A 64-bit integer: a `number`, or a `bigint` beyond ±(2^53 − 1). */
export type Integer = number | bigint;

/**
 * A counter operation in the statement list of `txn`. It commits or rolls back with the transaction. Specify exactly one
 * of `add`, `set` and `delete`.
 *
 * @example
 * await db.txn([{ sql: 'INSERT INTO orders (item) VALUES (7)' }, { counter: 'stock:7', add: -1, min: 0 }]);
 */
export interface CounterChange {
  /** The counter name. */
  readonly counter: string;
  /** The amount to add. Can be negative. */
  readonly add?: Integer | undefined;
  /** The new value. Also replaces the previous TTL. */
  readonly set?: Integer | undefined;
  /** Removes the counter. */
  readonly delete?: boolean | undefined;
  /** TTL in milliseconds. With `add`, it applies only if the counter is new. */
  readonly ttlMs?: number | undefined;
  /** Lower bound for `add`. If the sum is below it, the transaction rolls back with `EXPECTATION_FAILED`. */
  readonly min?: Integer | undefined;
  /** Upper bound for `add`. If the sum is above it, the transaction rolls back with `EXPECTATION_FAILED`. */
  readonly max?: Integer | undefined;
}

const FIELDS: readonly string[] = ['counter', 'add', 'set', 'delete', 'ttlMs', 'min', 'max'];

/** Like `counterCall`, but also rejects unknown fields. */
export function checkedCounterCall(change: CounterChange): ModuleCall {
  for (const name in change) {
    if (!FIELDS.includes(name)) throw badRequest(`a counter operation has no field ${name}`);
  }
  return counterCall(change);
}

/** Converts a change to an operation. Throws `BAD_REQUEST`. */
export function counterCall(change: CounterChange): ModuleCall {
  const { counter, add, set, delete: remove, ttlMs = null, min = null, max = null } = change;
  if (Number(add !== undefined) + Number(set !== undefined) + Number(remove === true) !== 1) {
    throw badRequest('a counter operation needs exactly one of add, set and delete');
  }
  if (add !== undefined) return { operation: ADD, params: [counter, add, ttlMs, min, max] };
  if (min !== null || max !== null) throw badRequest('min and max are only valid with add');
  if (set !== undefined) return { operation: SET, params: [counter, set, ttlMs] };
  return { operation: DELETE, params: [counter] };
}
