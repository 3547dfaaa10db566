/**
 * The write path of a client: `execute`, `txn`, `batch`, `migrate` and settings. Each validates its
 * arguments, encodes one operation for the driver, and converts the result.
 */

import { withDroppedTriggers } from '../sql/dropped-triggers.ts';
import { badRequest, QuorliteError } from '../util/error.ts';
import type { ByteWriter } from '../wire/bytes.ts';
import { EXPECTATIONS } from '../wire/expectation.ts';
import { explainLockRefusal, type HeldLock } from '../wire/held-lock.ts';
import { checkLock, fencingStatement } from '../wire/modules/locks/fencing.ts';
import { callOfPart, type ModulePart } from '../wire/modules/transaction-parts.ts';
import {
  type Guard,
  isCall,
  type Migration,
  Op,
  type Operation,
  operationCode,
  type Statement,
  writeExecute,
  writeOperation,
} from '../wire/operation.ts';
import { errorAtStatement } from '../wire/parameter-input.ts';
import type { CommandOutcome, OperationResult } from '../wire/result.ts';
import { holdsDate, type Params } from '../wire/value.ts';
import { actionArguments } from './action-arguments.ts';
import {
  ACT_OPTIONS,
  BATCH_OPTIONS,
  CALL_OPTIONS,
  checkOptions,
  EXECUTE_OPTIONS,
  FENCED_OPTIONS,
  type FillLimits,
  ON_SIZE,
  type SizeListener,
  STATEMENT_FIELDS,
  statementText,
  TXN_OPTIONS,
} from './call-options.ts';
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
import type { Dates } from './dates.ts';
import type { Driver, WriteOutcome } from './driver.ts';
import type { CachedReads } from './live/query-cache.ts';
import {
  migratedOf,
  settingsOf,
  statementOf,
  statementsOf,
  toExecuteResult,
  wantsArrays,
  withoutPosition,
} from './results.ts';

type Writes = Pick<Client, 'execute' | 'txn' | 'batch' | 'migrate' | 'act'> & {
  setSettings: Client['settings']['set'];
};

export function createWrites(
  driver: Driver,
  dates: Dates,
  cache: CachedReads,
  integers: IntegerMode,
  callLimits: FillLimits,
): Writes {
  const defaultLimits = callLimits(undefined);

  /** Submits a write. `map` runs inside the driver's callback, so that a write costs one promise. */
  function write<R>(
    code: number,
    encode: (out: ByteWriter) => void,
    options: (CallOptions & SizeListener) | undefined,
    map: (result: OperationResult, index: number) => R,
  ): Promise<R> {
    return new Promise<R>((resolve, reject) => {
      function done(outcome: WriteOutcome): void {
        if (outcome.index > cache.lastWriteIndex) cache.lastWriteIndex = outcome.index;
        if (outcome.ok && outcome.databaseBytes) options?.[ON_SIZE]?.(outcome.databaseBytes);
        try {
          if (!outcome.ok) reject(outcome.error);
          else if (outcome.confirmed) resolve(provisional(outcome, outcome.confirmed, map));
          else resolve(map(outcome.result, outcome.index));
        } catch (failure) {
          reject(failure);
        }
      }
      driver.write(encode, options === undefined ? defaultLimits : callLimits(options), done, code);
    });
  }

  function submitOperation<R>(
    operation: Operation,
    options: CallOptions | undefined,
    map: (result: OperationResult, index: number) => R,
  ): Promise<R> {
    return write(operationCode(operation), (out) => writeOperation(out, operation), options, map);
  }

  function submitFenced<R>(
    operation: Operation & { readonly lock: HeldLock | undefined },
    options: CallOptions | undefined,
    map: (result: OperationResult, index: number) => R,
  ): Promise<R> {
    const submitted = submitOperation(operation, options, map);
    if (operation.lock === undefined) return submitted;
    return submitted.catch((error) => Promise.reject(explainLockRefusal(error)));
  }

  function execute<T = Row>(
    text: string | Sql,
    given?: Params,
    options?: ExecuteOptions,
  ): Promise<ExecuteResult<T>> {
    try {
      checkOptions('execute', options, EXECUTE_OPTIONS);
    } catch (error) {
      return Promise.reject(error);
    }
    if (options?.lock !== undefined) return executeWithLock(text, given, options);
    if (holdsDate(typeof text === 'string' ? given : text?.params) && !driver.convertsParams?.())
      return executeWithDates(text, given, options);
    return submitStatement(text, given, options);
  }

  async function executeWithLock<T>(
    text: string | Sql,
    given: Params | undefined,
    options: ExecuteOptions,
  ): Promise<ExecuteResult<T>> {
    try {
      const [result] = await writes.txn([statementText(text, given)], options);
      return result as ExecuteResult<T>;
    } catch (error) {
      throw withoutPosition(error);
    }
  }

  async function executeWithDates<T>(
    text: string | Sql,
    given: Params | undefined,
    options: ExecuteOptions | undefined,
  ): Promise<ExecuteResult<T>> {
    const { sql, params } = statementText(text, given);
    const converted = dates.params(params, callLimits(options));
    return submitStatement<T>(
      sql,
      converted instanceof Promise ? await converted : converted,
      options,
    );
  }

  function submitStatement<T>(
    text: string | Sql,
    given: Params | undefined,
    options: ExecuteOptions | undefined,
  ): Promise<ExecuteResult<T>> {
    const slow = options?.slow === true;
    let arrays = false;
    return write(
      Op.execute,
      (out) => {
        arrays = options !== undefined && wantsArrays(options);
        const { sql, params } =
          typeof text === 'string' ? { sql: text, params: given } : statementText(text, given);
        writeExecute(out, sql, params, slow, !arrays);
      },
      options,
      (result, index) =>
        toExecuteResult<T>(statementOf(result), index, integers, arrays, options?.decode),
    );
  }

  const writes: Writes = {
    execute,
    async txn<T = Row>(
      statements: readonly (Statement | Sql | ModulePart)[],
      options?: TxnOptions,
    ) {
      checkOptions('txn', options, TXN_OPTIONS);
      const lock = checkLock(options?.lock, driver.database);
      const arrays = wantsArrays(options);
      const checked = checkStatements(statements);
      checkGuard(options?.guard);
      const written = driver.convertsParams?.()
        ? checked
        : dates.statements(checked, callLimits(options));
      const ready = written instanceof Promise ? await written : written;
      const { guard, slow } = options ?? {};
      const parts = lock === undefined ? ready : [...ready, fencingStatement(lock)];
      return submitOperation(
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
      checkOptions('batch', options, BATCH_OPTIONS);
      const lock = checkLock(options?.lock, driver.database);
      const arrays = wantsArrays(options);
      if (typeof text !== 'string') throw badRequest('batch expects a SQL string');
      const atomic = options?.atomic ?? true;
      return submitFenced(
        { op: 'batch', sql: text, atomic, lock, slow: options?.slow, distinct: !arrays },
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
      checkOptions('migrate', options, FENCED_OPTIONS);
      const lock = checkLock(options?.lock, driver.database);
      const checked = checkMigrations(migrations);
      return submitFenced({ op: 'migrate', migrations: checked, lock }, options, (result) => {
        const { applied, current } = migratedOf(result);
        return withDroppedTriggers({ applied, current }, checked);
      });
    },
    async act(name, given, options) {
      checkOptions('act', options, ACT_OPTIONS);
      const args = actionArguments(name, given);
      return submitOperation(
        { op: 'action', subject: '', name, version: 0, args },
        options,
        (result, index) =>
          toExecuteResult<Row>(statementOf(result), index, integers, false, options?.decode),
      );
    },
    async setSettings(patch, options) {
      checkOptions('settings.set', options, CALL_OPTIONS);
      checkSettings(patch);
      return submitOperation({ op: 'settings', patch }, options, settingsOf);
    },
  };
  return writes;
}

/** Adds `confirmed` to the result of a write in offline mode. */
function provisional<R>(
  { result, index }: CommandOutcome & { readonly ok: true },
  final: Promise<CommandOutcome>,
  map: (result: OperationResult, index: number) => R,
): R {
  const confirmed = final.then((outcome) => {
    if (outcome.ok) return map(outcome.result, outcome.index);
    throw outcome.error;
  });
  // Most callers ignore it, and learn of rejections from the outbox.
  confirmed.catch(() => {});
  const mapped = map(result, index);
  return Object.defineProperty(mapped, 'confirmed', {
    value: confirmed,
    enumerable: !Array.isArray(mapped),
  });
}

// The binary encoding of an operation would hide the mistakes below, so the client rejects them before it encodes.

/** Also converts module operations to statements. */
function checkStatements(given: readonly (Statement | Sql | ModulePart)[]): readonly Statement[] {
  const statements = Array.isArray(given) ? given.map(ofPart) : null;
  if (statements === null || !areStrings(statements.map((one) => one?.sql))) {
    throw badRequest('txn expects [{ sql, params?, many?, expect? }]');
  }
  for (const one of statements) {
    if (!isCall(one)) checkOptions('a statement', one, STATEMENT_FIELDS);
    for (const [name, count] of Object.entries(one.expect ?? {})) {
      const known = (EXPECTATIONS as readonly string[]).includes(name);
      if (!known || !(count === undefined || isWhole(count))) {
        throw badRequest(`expect accepts only non-negative integers for ${EXPECTATIONS}`);
      }
    }
  }
  return statements;
}

function ofPart(one: Statement, position: number): Statement {
  try {
    return (typeof one === 'object' && one !== null && callOfPart(one)) || one;
  } catch (error) {
    throw errorAtStatement(error, position);
  }
}

function checkGuard(guard: Guard | undefined): void {
  if (guard === undefined) return;
  checkOptions('guard', guard, ['index', 'tables', 'history']);
  if (isWhole(guard?.index) && areStrings(guard.tables) && areStrings([guard.history ?? '']))
    return;
  throw badRequest('guard must be { index, tables }, with an optional string history');
}

/** Throws `NOT_SUPPORTED` for a directory, which only some runtimes can read. */
export function checkMigrations(migrations: readonly Migration[] | string): readonly Migration[] {
  if (typeof migrations === 'string') {
    throw new QuorliteError('NOT_SUPPORTED', 'migrate cannot read a directory here: pass an array');
  }
  const isOne = (one: Migration): boolean => isWhole(one?.id) && areStrings([one.name, one.sql]);
  if (!Array.isArray(migrations) || !migrations.every(isOne))
    throw badRequest('migrate expects [{ id, name, sql }]');
  for (const one of migrations) checkOptions('a migration', one, ['id', 'name', 'sql']);
  return migrations;
}

/** A string would be encoded as a number. */
function checkSettings(patch: { readonly [name: string]: number }): void {
  if (Object.values(patch).every((value) => typeof value === 'number')) return;
  throw badRequest('settings must be numbers');
}

function isWhole(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function areStrings(values: unknown): boolean {
  return Array.isArray(values) && values.every((value) => typeof value === 'string');
}
