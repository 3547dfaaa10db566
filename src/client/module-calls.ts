/** Sends the operations of modules, such as counters, caches and locks, through a driver. */

import { badRequest } from '../util/error.ts';
import { MAIN } from '../wire/databases.ts';
import type { HeldLock } from '../wire/held-lock.ts';
import type { ListOptions, ModuleCall, ModuleOperation } from '../wire/module-operation.ts';
import { checkLock, fencingStatement } from '../wire/modules/locks/fencing.ts';
import {
  type CallStatement,
  type Operation,
  operationCode,
  writeOperation,
} from '../wire/operation.ts';
import type { StatementResult } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import {
  checkOptions,
  type FillLimits,
  freshness,
  LIST_OPTIONS,
  READ_OPTIONS,
} from './call-options.ts';
import { pinnedDriver } from './database-driver.ts';
import type { Driver } from './driver.ts';
import { statementOf, statementsOf, toExecuteResult, withoutPosition } from './results.ts';
import { toArrays } from './rows.ts';
import type { ExecuteResult, FencingOptions, IntegerMode, ReadOptions } from './statements.ts';

export interface ModuleCalls {
  /** Runs an operation exactly once. */
  write(call: ModuleCall, options?: FencingOptions): Promise<ExecuteResult<SqlValue[]>>;
  /** Like `write`, with a single promise. `params` may throw, and `map` converts the result. */
  change<R>(
    operation: ModuleOperation,
    params: () => ModuleCall['params'],
    options: FencingOptions | undefined,
    map: (result: StatementResult, index: number) => R,
  ): Promise<R>;
  /** Runs a read-only operation, with the same consistency options as a query. */
  read(call: ModuleCall, options?: ReadOptions): Promise<SqlValue[][]>;
  /** Runs SQL that must see this client's earlier writes. */
  query(
    sql: string,
    params: string[],
    options?: ReadOptions,
  ): Promise<readonly (readonly unknown[])[]>;
  /** Reads one result page of a list. It checks the names of its options, which the others leave to their callers. */
  list(
    operation: ModuleOperation,
    of: readonly string[],
    options?: ListOptions & ReadOptions,
  ): Promise<SqlValue[][]>;
  /** The calls of one subscription or lock. They fail once its database is deleted, even if the name is used again. */
  pinned(onReplaced?: () => void): ModuleCalls;
}

/** Only a `txn` can check a lock together with a module operation. */
function operationOf({ operation, params }: ModuleCall, lock: HeldLock | undefined): Operation {
  if (lock === undefined) return { op: 'call', code: operation.code, params };
  const call: CallStatement = { sql: operation.name, params, call: true };
  return { op: 'txn', statements: [call, fencingStatement(lock)] };
}

/** In a `txn`, a condition that is not met is an error, so the call could not return `changed: false`. */
export function refuseConditionWithLock(
  options: FencingOptions | undefined,
  condition: unknown,
): void {
  if (options?.lock === undefined || condition === undefined) return;
  throw badRequest(
    'lock cannot be combined with onlyIf, min or max here',
    'nothing was applied; put the operation into txn with the lock, where an unmet condition is an error',
  );
}

export function createModuleCalls(
  driver: Driver,
  integers: IntegerMode,
  callLimits: FillLimits,
): ModuleCalls {
  const calls: ModuleCalls = {
    write: ({ operation, params }, options) =>
      calls.change(
        operation,
        () => params,
        options,
        (result, index) => toExecuteResult(result, index, integers, true),
      ),
    change: (operation, makeParams, options, map) =>
      new Promise((resolve, reject) => {
        const lock = checkLock(options?.lock, driver.database);
        const sent = operationOf({ operation, params: makeParams() }, lock);
        driver.write(
          (out) => writeOperation(out, sent),
          callLimits(options),
          (outcome) => {
            try {
              if (!outcome.ok) throw lock ? withoutPosition(outcome.error) : outcome.error;
              const { result, index } = outcome;
              const own = lock ? (statementsOf(result)[0] as StatementResult) : statementOf(result);
              resolve(map(own, index));
            } catch (error) {
              reject(error);
            }
          },
          operationCode(sent),
        );
      }),
    read: (call, options) =>
      new Promise((resolve, reject) => {
        const { consistency, minIndex } = freshness(options);
        const { operation, params } = call;
        const { name: sql, listens } = operation;
        const query = { sql, call: true, listens, params, consistency, minIndex };
        driver.query(query, callLimits(options), (error, result) => {
          if (result === null) reject(error);
          else resolve(toArrays(result.columns, result.rows, options?.integers ?? integers));
        });
      }),
    query: (sql, params, options) =>
      new Promise((resolve, reject) => {
        const query = { sql, params, ...freshness({ consistency: 'session' }) };
        driver.query(query, callLimits(options), (error, result) =>
          result === null ? reject(error) : resolve(result.rows),
        );
      }),
    async list(operation, of, options) {
      checkOptions('a listing', options, [...LIST_OPTIONS, ...READ_OPTIONS]);
      const { prefix = null, after = null, limit = null } = options ?? {};
      return calls.read({ operation, params: [...of, prefix, after, limit] }, options);
    },
    pinned: (onReplaced) =>
      (driver.database ?? MAIN) === MAIN
        ? calls
        : createModuleCalls(pinnedDriver(driver, onReplaced), integers, callLimits),
  };
  return calls;
}
