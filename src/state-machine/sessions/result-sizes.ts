/**
 * Sizes of results, and the limits on those retained for retries (`keptResultBytes`, `keptBytes`).
 * Sizes depend only on content, so they are equal on every replica.
 */

import { QuorliteError } from '../../util/error.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type {
  CommandOutcome,
  OperationResult,
  StatementFailure,
  StatementResult,
} from '../../wire/result.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { isUnresolved } from './deferral.ts';

/** Size of an outcome without rows. */
export const BASE_BYTES = 64;

export function valueBytes(value: SqlValue): number {
  switch (typeof value) {
    case 'string':
      return 4 + value.length;
    case 'object':
      return value === null ? 1 : 4 + value.length;
    default:
      return 8;
  }
}

export function rowBytes(row: readonly SqlValue[]): number {
  let bytes = 0;
  for (let i = 0; i < row.length; i++) bytes += valueBytes(row[i]!);
  return bytes;
}

/** Includes the columns, because even a result without rows may have thousands. */
export function tableBytes({ columns, rows }: Partial<StatementResult>): number {
  let bytes = 0;
  if (columns)
    for (const { name, decltype } of columns) bytes += 8 + name.length + (decltype?.length ?? 0);
  if (rows) for (const row of rows) bytes += rowBytes(row);
  return bytes;
}

/** With `bytesPerError`, the size does not depend on the wording of errors. */
export function outcomeBytes(outcome: CommandOutcome, bytesPerError?: number): number {
  if (!outcome.ok) return bytesPerError ?? errorBytes(outcome.error);
  const { result } = outcome;
  switch (result.type) {
    case 'statement':
      return statementBytes(result.result);
    case 'statements': {
      let bytes = BASE_BYTES;
      for (const one of result.results) bytes += statementBytes(one, bytesPerError);
      return bytes;
    }
    case 'migrated': {
      let bytes = BASE_BYTES;
      for (const { name } of result.applied) bytes += 16 + name.length;
      return bytes;
    }
    case 'settings':
    case 'done':
      return BASE_BYTES;
  }
}

function statementBytes(
  result: StatementResult | StatementFailure,
  bytesPerError?: number,
): number {
  if ('error' in result) return bytesPerError ?? errorBytes(result.error);
  if (result.columns === undefined) return BASE_BYTES;
  return BASE_BYTES + tableBytes(result);
}

function errorBytes(error: QuorliteError): number {
  return BASE_BYTES + error.message.length + (error.hint?.length ?? 0);
}

/** Tracks the size of retained outcomes, in total and for each database. */
export class RetainedResults {
  /** The number of databases that have a share of `keptBytes`. */
  shares = 1;
  #total = 0;
  readonly #perDatabase = new Map<DatabaseId, number>();

  /**
   * Returns and counts the outcome to retain: `outcome` itself, or a short substitute if it does
   * not fit.
   */
  keep(outcome: CommandOutcome, database: DatabaseId, settings: ClusterSettings): CommandOutcome {
    const bytes = outcomeBytes(outcome);
    if (bytes <= BASE_BYTES || this.#fits(bytes, database, settings)) {
      this.#count(database, bytes);
      return outcome;
    }
    return this.add(notKept(outcome, false), database);
  }

  /** Half of `keptBytes` is for any database. The other half is reserved for all in equal shares. */
  #fits(bytes: number, database: DatabaseId, settings: ClusterSettings): boolean {
    const { keptBytes, keptResultBytes } = settings;
    if (this.#total + bytes > keptBytes || bytes > keptResultBytes) return false;
    if (this.shares === 1 || this.#total + bytes <= keptBytes / 2) return true;
    return (this.#perDatabase.get(database) ?? 0) + bytes <= keptBytes / 2 / this.shares;
  }

  /** Counts an outcome regardless of the limits. */
  add(outcome: CommandOutcome, database: DatabaseId): CommandOutcome {
    this.#count(database, outcomeBytes(outcome));
    return outcome;
  }

  drop(outcome: CommandOutcome, database: DatabaseId): void {
    this.#count(database, -outcomeBytes(outcome));
  }

  /** Returns and counts the `erased` outcome. */
  erase(outcome: CommandOutcome, database: DatabaseId): CommandOutcome {
    this.drop(outcome, database);
    return this.add(erased(outcome), database);
  }

  has(database: DatabaseId): boolean {
    return this.#perDatabase.has(database);
  }

  #count(database: DatabaseId, bytes: number): void {
    const own = (this.#perDatabase.get(database) ?? 0) + bytes;
    this.#total += bytes;
    if (own === 0) this.#perDatabase.delete(database);
    else this.#perDatabase.set(database, own);
  }
}

/** A substitute without rows or message, or `outcome` itself if it has neither. */
export function erased(outcome: CommandOutcome): CommandOutcome {
  const isBare = outcome.ok
    ? !hasData(outcome.result)
    : isUnresolved(outcome) || outcome.error.code === 'RESULT_NOT_KEPT';
  return isBare ? outcome : notKept(outcome, true);
}

function hasData(result: OperationResult): boolean {
  if (result.type === 'statement') return statementBytes(result.result) > BASE_BYTES;
  if (result.type !== 'statements') return false;
  return result.results.some((one) => statementBytes(one) > BASE_BYTES);
}

/** The substitute for an outcome that is not kept. An error retains its code and fields. */
export function notKept(outcome: CommandOutcome, isErased: boolean): CommandOutcome {
  const { index } = outcome;
  if (!outcome.ok) {
    const { code, outcome: known, retryable, sqliteCode, statement, offset } = outcome.error;
    const message = 'this command failed before; its message was not kept';
    const details = { outcome: known, retryable, sqliteCode, statement, offset };
    return { ok: false, index, error: new QuorliteError(code, message, details) };
  }
  const error = new QuorliteError(
    'RESULT_NOT_KEPT',
    isErased
      ? `this command was applied at index ${index}; its result has been erased`
      : `this command was applied at index ${index}; its result was too big to be kept for a retry`,
    { outcome: 'applied' },
  );
  return { ok: false, index, error };
}
