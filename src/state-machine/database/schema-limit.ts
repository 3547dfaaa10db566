/**
 * Enforces `schemaSteps` (decision 0062). Every new connection parses the whole schema in one call that cannot yield, so
 * a write that adds to the schema loads it once under a fuel limit, and fails if that is exhausted.
 */
import {
  type Engine,
  type EngineHost,
  type EngineLimits,
  isDamage,
  isOutOfFuel,
  OUT_OF_FUEL,
  SqlError,
} from '../../../wasm/engine.ts';
import { PAGE_SIZE, type PageStore } from '../../../wasm/page-store.ts';
import { QuorliteError } from '../../util/error.ts';
import type { Sliced } from '../time-slicing.ts';
import { isCrash, isLimit, RestartRequired } from './errors.ts';
import type { CommandContext } from './executor.ts';
import { flushVirtualTables } from './savepoint.ts';

const HOST: EngineHost = { wallMs: () => 0, monotonicMs: () => 0, random: () => {} };

/** The check has exhausted its fuel, which ends the instance. */
const EXCEEDED: SqlError = /* @__PURE__ */ new SqlError(
  'crash',
  -1,
  OUT_OF_FUEL,
  'the schema is too large',
);

export function exceedsSchemaLimit(error: unknown): boolean {
  return error === EXCEEDED;
}

export function schemaTooLarge(steps: number): QuorliteError {
  return new QuorliteError(
    'TRANSACTION_TOO_LARGE',
    `the schema would take more than ${steps} steps to load, and nothing was applied`,
    {
      hint: 'drop tables, columns, indexes, views or triggers in a write that creates none, or raise schemaSteps',
    },
  );
}

/** Ends a command. Throws an error that `exceedsSchemaLimit` if it has added to the schema, and a load needs more than `fuel`. */
export function checkSchema(context: CommandContext, fuel: number): void {
  const { writer } = context;
  if (!writer.schemaMayHaveGrown()) return;
  // Loading disconnects the virtual tables.
  flushVirtualTables(writer);
  context.schema++;
  if (!writer.reloadSchemaWithin(fuel)) throw EXCEEDED;
}

/** Runs a command, and then `checkSchema`. A failed command can leave tables too, such as those of earlier migrations. */
export function* withSchemaCheck<T>(
  context: CommandContext,
  fuel: number,
  command: Sliced<T>,
): Sliced<T> {
  let result: T;
  try {
    result = yield* command;
  } catch (error) {
    const isUndone = isCrash(error) || isLimit(error) || error instanceof RestartRequired;
    if (!isUndone && !context.writer.autocommit()) checkSchema(context, fuel);
    throw error;
  }
  if (context.slicer.due()) yield;
  checkSchema(context, fuel);
  return result;
}

/** A version of the pages of a store. The `epoch` of its open transaction is `Infinity`. */
export interface PageVersion {
  readonly store: PageStore;
  readonly epoch: number;
  readonly pageCount: number;
}

/**
 * The fuel with which a new instance loads the schema of `pages`, or `Infinity` if that exceeds `maxFuel`. It is the same
 * on every replica. A damaged schema counts as 0, because it has failed within `maxFuel`.
 */
export function schemaFuelOf(
  engine: Engine,
  limits: EngineLimits,
  version: PageVersion,
  maxFuel: number,
): number {
  return tryLoading(engine, limits, version, maxFuel) ?? 0;
}

/** Whether SQLite cannot load the schema of a version, for example because a definition is not valid SQL. */
export function hasDamagedSchema(
  engine: Engine,
  limits: EngineLimits,
  version: PageVersion,
): boolean {
  return tryLoading(engine, limits, version, Infinity) === null;
}

/** Returns the fuel, or null for a damaged schema. */
function tryLoading(
  engine: Engine,
  limits: EngineLimits,
  { store, epoch, pageCount }: PageVersion,
  maxFuel: number,
): number | null {
  // Opening a writer only reads, but it would abort the store's open transaction.
  const pages: Partial<PageStore> = {
    pageSize: PAGE_SIZE,
    pageCount,
    pendingPageCount: pageCount,
    read: (_, offset, out) => store.read(epoch, offset, out),
    abort() {},
  };
  try {
    const writer = engine.openWriter(pages as PageStore, HOST, limits, { schemaFuel: maxFuel });
    const { usedFuel } = writer;
    writer.close();
    return usedFuel;
  } catch (error) {
    if (store.failure) throw error;
    if (isOutOfFuel(error)) return Infinity;
    if (isDamage(error)) return null;
    throw error;
  }
}
