/** `execute`, `txn`, `batch` and `migrate`. */
import { holding } from '../modules/locks/held.ts';
import type { ModulePart } from '../modules/parts.ts';
import type { ByteWriter } from '../wire/bytes.ts';
import { badRequest } from '../wire/error.ts';
import { type Operation, type Statement, writeExecute, writeOperation } from '../wire/operation.ts';
import type { OperationResult } from '../wire/result.ts';
import type { Params } from '../wire/value.ts';
import { type FillLimits, statementText } from './call-options.ts';
import { checkGuard, checkMigrations, checkSettings, checkStatements } from './check-writes.ts';
import type {
  BatchOptions,
  CallOptions,
  Client,
  ExecuteOptions,
  ExecuteResult,
  IntegerMode,
  Row,
  Sql,
  TxnOptions,
} from './contract.ts';
import { type Dates, holdsDate } from './dates.ts';
import type { Driver } from './driver.ts';
import { driverTarget, needsLevel, requireMigrationLevel } from './migration-level.ts';
import {
  migratedOf,
  settingsOf,
  statementOf,
  statementsOf,
  toExecuteResult,
  wantsArrays,
} from './results.ts';

type Writes = Pick<Client, 'execute' | 'txn' | 'batch' | 'migrate'> & {
  setSettings: Client['settings']['set'];
};

/** Writes over a driver. */
export function createWrites(
  driver: Driver,
  dates: Dates,
  integers: IntegerMode,
  callLimits: FillLimits,
): Writes {
  /** One promise per write: `map` runs inside it. */
  function write<R>(
    encode: (out: ByteWriter) => void,
    options: CallOptions | undefined,
    map: (result: OperationResult, index: number) => R,
  ): Promise<R> {
    return new Promise<R>((resolve, reject) => {
      driver.write(encode, callLimits(options), (outcome) => {
        if (!outcome.ok) {
          reject(outcome.error);
          return;
        }
        try {
          resolve(map(outcome.result, outcome.index));
        } catch (failure) {
          reject(failure);
        }
      });
    });
  }

  function operate<R>(
    operation: Operation,
    options: CallOptions | undefined,
    map: (result: OperationResult, index: number) => R,
  ): Promise<R> {
    return write((out) => writeOperation(out, operation), options, map);
  }

  function execute<T>(
    text: string | Sql,
    given: Params | undefined,
    options: ExecuteOptions | undefined,
  ): Promise<ExecuteResult<T>> {
    const slow = options?.slow === true;
    let arrays = false;
    return write(
      (out) => {
        arrays = wantsArrays(options);
        const { sql, params } = statementText(text, given);
        writeExecute(out, sql, params, slow, !arrays);
      },
      options,
      (result, index) =>
        toExecuteResult<T>(statementOf(result), index, integers, arrays, options?.decode),
    );
  }

  async function executeDated<T>(
    text: string | Sql,
    given: Params | undefined,
    options: ExecuteOptions | undefined,
  ): Promise<ExecuteResult<T>> {
    const { sql, params } = statementText(text, given);
    const written = dates.params(params, callLimits(options));
    return execute<T>(sql, written instanceof Promise ? await written : written, options);
  }

  return {
    execute<T = Row>(text: string | Sql, given?: Params, options?: ExecuteOptions) {
      const isDated = holdsDate(typeof text === 'string' ? given : text?.params);
      return (isDated ? executeDated : execute)<T>(text, given, options);
    },
    async txn<T = Row>(
      statements: readonly (Statement | Sql | ModulePart)[],
      options?: TxnOptions,
    ) {
      const arrays = wantsArrays(options);
      const checked = checkStatements(statements);
      checkGuard(options?.guard);
      const written = dates.statements(checked, callLimits(options));
      const ready = written instanceof Promise ? await written : written;
      const { guard, slow, lock } = options ?? {};
      const parts = lock === undefined ? ready : [...ready, holding(lock)];
      return operate(
        { op: 'txn', statements: parts, guard, slow, distinct: !arrays },
        options,
        (result, index) =>
          statementsOf(result)
            .slice(0, ready.length)
            .map((one) => {
              if ('error' in one) throw one.error;
              return toExecuteResult<T>(one, index, integers, arrays, options?.decode);
            }),
      );
    },
    async batch<T = Row>(text: string, options?: BatchOptions) {
      const arrays = wantsArrays(options);
      if (typeof text !== 'string') throw badRequest('batch expects a SQL string');
      const atomic = options?.atomic ?? true;
      return operate(
        { op: 'batch', sql: text, atomic, slow: options?.slow, distinct: !arrays },
        options,
        (result, index) => ({
          index,
          results: statementsOf(result).map((one) =>
            'error' in one
              ? { error: one.error }
              : toExecuteResult<T>(one, index, integers, arrays, options?.decode),
          ),
        }),
      );
    },
    async migrate(migrations, options) {
      const checked = checkMigrations(migrations);
      if (checked.some(needsLevel))
        await requireMigrationLevel(checked, driverTarget(driver, callLimits(options)));
      return operate({ op: 'migrate', migrations: checked }, options, (result) => {
        const { applied, current } = migratedOf(result);
        return { applied, current };
      });
    },
    async setSettings(patch, options) {
      checkSettings(patch);
      return operate({ op: 'settings', patch }, options, settingsOf);
    },
  };
}
