/** Calls counters and caches for the client, and says when the nodes are too old to have them. */
import { QuorliteError } from '../wire/error.ts';
import type { ListOptions, ModuleCall, ModuleOperation } from '../wire/module-operation.ts';
import { writeOperation } from '../wire/operation.ts';
import type { StatementResult } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import { type FillLimits, freshness } from './call-options.ts';
import type { Driver } from './driver.ts';
import { statementOf, toExecuteResult } from './results.ts';
import { toArrays } from './rows.ts';
import type { CallOptions, ExecuteResult, IntegerMode, ReadOptions } from './statements.ts';

/** See the file's comment. */
export interface ModuleCalls {
  /** Runs an operation exactly once. */
  write(call: ModuleCall, options?: CallOptions): Promise<ExecuteResult<SqlValue[]>>;
  /** The same with one promise for all: `params` may throw, and `answer` makes the result. */
  change<R>(
    operation: ModuleOperation,
    params: () => ModuleCall['params'],
    options: CallOptions | undefined,
    answer: (result: StatementResult, index: number) => R,
  ): Promise<R>;
  /** Runs one that only reads, as fresh as a query. */
  read(call: ModuleCall, options?: ReadOptions): Promise<SqlValue[][]>;
  /** Reads a part of a list. */
  list(
    operation: ModuleOperation,
    of: readonly string[],
    options?: ListOptions & ReadOptions,
  ): Promise<SqlValue[][]>;
}

/** What nodes of 0.1 say, which know no modules. */
const UNKNOWN = /^malformed bytes: (operation|flags of)/;

/** The error of the operation with a name, in plain words where the node is too old to know it. */
export function told(error: QuorliteError, name: string): QuorliteError {
  if (!UNKNOWN.test(error.message)) return error;
  const message = `${name} needs Quorlite 0.2 or newer on all nodes: the responding node is older`;
  return new QuorliteError('NOT_SUPPORTED', message, { outcome: error.outcome });
}

/** Calls over a driver. */
export function createModuleCalls(
  driver: Pick<Driver, 'write' | 'query'>,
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
    change: ({ code, name }, makeParams, options, answer) =>
      new Promise((resolve, reject) => {
        const params = makeParams();
        driver.write(
          (out) => writeOperation(out, { op: 'call', code, params }),
          callLimits(options),
          (outcome) => {
            try {
              if (!outcome.ok) throw told(outcome.error, name);
              resolve(answer(statementOf(outcome.result), outcome.index));
            } catch (error) {
              reject(error);
            }
          },
          code,
        );
      }),
    read: (call, options) =>
      new Promise((resolve, reject) => {
        const { consistency, minIndex } = freshness(options);
        const { operation, params } = call;
        const { name: sql, listens } = operation;
        const query = { sql, call: true, listens, params, consistency, minIndex, tables: false };
        driver.query(query, callLimits(options), (error, result) => {
          if (result === null) reject(told(error!, sql));
          else resolve(toArrays(result.columns, result.rows, options?.integers ?? integers));
        });
      }),
    list: (operation, of, { prefix = null, after = null, limit = null, ...options } = {}) =>
      calls.read({ operation, params: [...of, prefix, after, limit] }, options),
  };
  return calls;
}
