/** The interface of a feature module: its records and its log operations. */
import type { ByteReader } from '../../wire/bytes.ts';
import type { DatabaseLimits, ExceededLimit } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { BoundValue } from '../../wire/value.ts';
import type { Numbering } from '../history/numbering.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import type { ModuleState } from '../state-module.ts';
import type { ModuleRecords, RecordShape } from './records.ts';

/** The context of a module operation. */
export interface OperationContext {
  /** The entry's index; for reads, that of the last applied entry. */
  readonly index: LogIndex;
  /** Replicated milliseconds. */
  readonly elapsed: number;
  /** The leader's wall clock at `elapsed`, in milliseconds since 1970. */
  readonly wall?: number;
  readonly settings: ClusterSettings;
  /**
   * Set inside a transaction. An operation that cannot take effect must then throw, so that the
   * whole transaction fails.
   */
  readonly strict: boolean;
  /** The size of a database's SQL data. */
  readonly databaseBytes?: (id: number) => number;
  /** The hash of a database's pages. Absent in reads. */
  readonly databaseHash?: (id: number) => string;
  /** Which of `limits` a database exceeds. Absent in reads, and below feature level 6. */
  readonly exceededLimits?: ((id: number, limits: DatabaseLimits) => ExceededLimit[]) | undefined;
  /** Converts `index` to a position in topics and in the change feed. */
  readonly numbering: Numbering;
  /** Set in a read that is not linearizable. */
  readonly mayLag?: boolean | undefined;
  /** The id of a database other than `main`. Absent in reads. */
  readonly databaseId?: (name: string) => number | undefined;
}

export interface ModuleResult extends StatementResult {
  /**
   * For a read without a result yet: how long it may wait. It runs again whenever the module's
   * records change.
   */
  readonly waitMs?: number | undefined;
  /** The key of the record to wait for. Default: any record. */
  readonly waitsFor?: string | undefined;
  /** Whether a change warrants another run. Default: always. */
  readonly isOver?: (() => boolean) | undefined;
  /** For a long listing: the slices that produce the actual result. */
  readonly scan?: Steps<StatementResult>;
}

/** The result of an operation that returns rows. */
export function rowsResult(
  columns: StatementResult['columns'],
  rows: StatementResult['rows'],
  hasChanged: boolean = false,
): StatementResult {
  return { rowsAffected: Number(hasChanged), lastInsertRowid: 0, columns, rows };
}

export function jsonResult(value: unknown): StatementResult {
  return rowsResult([{ name: 'json', decltype: 'TEXT' }], [[JSON.stringify(value)]]);
}

/**
 * Validates an operation's arguments, throwing `BAD_REQUEST`, and returns the function that runs
 * it. That function must give the same result on every replica.
 */
export type Operate<V> = (
  args: readonly BoundValue[],
  level: number,
) => (
  records: Pick<ModuleRecords<V>, 'get' | 'set' | 'size' | 'weight' | 'list'>,
  at: OperationContext,
) => ModuleResult;

/** A module whose state is a `ModuleRecords`. */
export interface RecordModule<V> extends RecordShape<V> {
  /**
   * The records hold secrets. Observers do not receive them, the state hash omits them, and
   * transactions cannot call the module.
   */
  readonly isSecret?: boolean | undefined;
  readonly operations: { readonly [name: string]: Operate<V> };
}

/** A module with its own store, because a map of objects would be too slow for its volume. */
export interface StoreModule<S extends ModuleState> {
  readonly section: string;
  readonly isSecret?: false;
  open(): S;
  /** Decodes the arguments after the op code. Returns undefined to use `readParams`. */
  readArguments(input: ByteReader, operation: ModuleOperation): BoundValue[] | undefined;
  /** Like `Operate`, over the module's store. */
  readonly operations: {
    readonly [name: string]: (
      args: readonly BoundValue[],
    ) => (state: S, at: OperationContext) => ModuleResult;
  };
}

export type AnyModule = RecordModule<unknown> | StoreModule<ModuleState>;
