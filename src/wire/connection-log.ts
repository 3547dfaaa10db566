/**
 * The writes of a transaction that a drop-in driver has run on its own connection. Replicas run them again with that
 * connection's settings, provided that the database is unchanged since the driver's snapshot. Feature level 4.
 */
import { ByteWriter, SQL_TEXT } from './bytes.ts';
import { Digest } from './digest.ts';
import type { LogIndex } from './entry.ts';
import { type ConnectionCounters, Field } from './logged-statements.ts';
import { Op } from './operation.ts';
import { type BoundValue, narrow, type SqlValue, writeParams } from './value.ts';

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

export type { ConnectionCounters };

export interface LoggedStatement {
  readonly sql: string;
  /** One for each parameter, by its number. */
  readonly values: readonly BoundValue[];
  /** Seeds its random numbers, as in a transcript. Positions never decrease, and may have gaps. */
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

/** It has no reads, savepoints or settings PRAGMAs, except `defer_foreign_keys = OFF`. */
export interface ConnectionLog {
  /** The commit fails with `CONFLICT` if the database's SQL data changed after this index. */
  readonly base: LogIndex;
  /** `SEED_BYTES` for `CommandEntropy`. */
  readonly seed: Uint8Array;
  readonly statements: readonly LoggedStatement[];
}

/** Encodes a whole operation, as `logged-statements.ts` describes it. Throws `BAD_REQUEST` for values that SQL cannot hold. */
export function encodeConnectionLog({ base, seed, statements }: ConnectionLog): Uint8Array {
  const out = new ByteWriter(256 + 32 * statements.length);
  out.u8(Op.connection);
  out.uint(base);
  out.blob(seed);
  out.uint(statements.length);
  const texts = new Map<string, number>();
  let previous: LoggedStatement | undefined;
  for (const statement of statements) {
    const { sql, values, position, wallMs, settings, counters, outcome } = statement;
    let fields = 0;
    if (sql !== previous?.sql) fields |= texts.has(sql) ? Field.earlierText : Field.text;
    if (position !== (previous?.position ?? -1) + 1) fields |= Field.position;
    if (wallMs !== previous?.wallMs) fields |= Field.wall;
    if (settings !== previous?.settings) fields |= Field.settings;
    if (counters !== null) fields |= Field.counters;
    if (outcome !== null) fields |= Field.changes;
    if (outcome !== null && (outcome.errorCode !== 0 || outcome.rows.length > 0))
      fields |= Field.result;
    out.u8(fields);
    if (fields & Field.text) {
      out.text(sql, SQL_TEXT);
      texts.set(sql, texts.size);
    }
    if (fields & Field.earlierText) out.uint(texts.get(sql)!);
    if (fields & Field.position) out.uint(position);
    if (fields & Field.wall) out.uint(Math.floor(wallMs));
    if (fields & Field.settings) out.uint(settings);
    if (counters !== null) {
      out.int64(BigInt(counters.lastInsertRowid));
      out.uint(counters.changes);
      out.uint(counters.totalChanges);
    }
    if (outcome !== null) out.uint((outcome.changes ?? -1) + 1);
    if (outcome !== null && fields & Field.result) {
      out.uint(outcome.errorCode);
      out.uint(digestOfRows(outcome.rows, seed));
    }
    writeParams(out, values);
    previous = statement;
  }
  return out.view();
}

/** 0 without rows. A driver may have read small integers as bigints. */
function digestOfRows(rows: LoggedOutcome['rows'], seed: Uint8Array): number {
  if (rows.length === 0) return 0;
  const digest = new Digest(seed);
  for (const row of rows)
    digest.add(row.map((value) => (typeof value === 'bigint' ? narrow(value) : value)));
  return digest.value;
}
