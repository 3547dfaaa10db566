/**
 * The writes of a transaction that a drop-in driver has run on its own connection. Replicas run them again with that
 * connection's settings, provided that the database is unchanged since the driver's snapshot. Feature level 4.
 */
import type { LogIndex } from './entry.ts';
import type { BoundValue, SqlValue } from './value.ts';

/** The settings of a connection that affect writes, as bits. */
export const Setting = {
  foreignKeys: 1,
  deferForeignKeys: 2,
  doubleQuotedStrings: 4,
  recursiveTriggers: 8,
  legacyAlterTable: 16,
  caseSensitiveLike: 32,
  ignoreCheckConstraints: 64,
  reverseUnorderedSelects: 128,
  writableSchema: 256,
  trustedSchema: 512,
} as const;

/** The results of `last_insert_rowid()`, `changes()` and `total_changes()`. */
export interface ConnectionCounters {
  readonly lastInsertRowid: number | bigint;
  readonly changes: number;
  readonly totalChanges: number;
}

export interface LoggedStatement {
  readonly sql: string;
  /** One for each parameter, by its number. */
  readonly values: readonly BoundValue[];
  /** Seeds its random numbers, as in a transcript. Positions ascend, and may have gaps. */
  readonly position: number;
  readonly wallMs: number;
  readonly settings: number;
  /** The counters before it ran. Null if it does not read them. */
  readonly counters: ConnectionCounters | null;
  /** What it did on the driver's connection, which replicas compare. Null if there is nothing to compare. */
  readonly outcome: LoggedOutcome | null;
}

export interface LoggedOutcome {
  /** SQLite's extended code if it failed and may have kept changes, as under `OR FAIL`. Otherwise 0. */
  readonly errorCode: number;
  /** `sqlite3_changes` after an INSERT, UPDATE or DELETE, and otherwise null. */
  readonly changes: number | null;
  /** The rows that it returned. */
  readonly rows: readonly (readonly SqlValue[])[];
}

export interface ConnectionLog {
  /** The commit fails with `CONFLICT` if the database's SQL data changed after this index. */
  readonly base: LogIndex;
  /** `SEED_BYTES` for `CommandEntropy`. */
  readonly seed: Uint8Array;
  readonly statements: readonly LoggedStatement[];
}
