/**
 * The client protocol's requests: writes, queries and calls. This file has the types and the
 * client's side.
 */

import { type ByteReader, type ByteWriter, malformed, SQL_TEXT } from '../bytes.ts';
import type { DatabaseId } from '../databases.ts';
import { type Column, readColumns, readRows } from '../result.ts';
import { type Params, type SqlInput, type SqlValue, writeParams } from '../value.ts';
import { finishFrame } from './stream.ts';

/** Added to the timeout of a request that waits for long writes. */
export const RESTARTS: number = 2 ** 32;

/** The timeout field of a request. `decodeDeadline` reads it. */
export function encodeTimeout(timeoutMs: number, restarts: boolean): number {
  return restarts ? timeoutMs + RESTARTS : timeoutMs;
}

/** The database of a request. */
export interface DatabaseRef {
  /** On the wire, '' is the database of the connection's URL. */
  readonly name: string;
  /** The request fails unless the database has this id. */
  readonly id?: DatabaseId | undefined;
}

export function writeDatabaseRef(out: ByteWriter, { name, id = 0 }: DatabaseRef): void {
  out.text(name);
  out.uint(id);
}

/** In place of a `write`'s operation code, announces a `DatabaseRef`. A `query` or `call` carries the reference at its end. */
export const DATABASE_MARK = 18;

/** In place of a `write`'s operation code, announces its predecessor. The flow layer takes it for an ordinary write. */
export const ORDER_MARK = 29;

/** Writes the last field before the operation. */
export function writePredecessor(out: ByteWriter, predecessor: number): void {
  out.u8(ORDER_MARK);
  out.uint(predecessor);
}

/** Writes the part of a `write` before the operation. Session 0 means the node's own session. */
export function writeWriteHeader(
  out: ByteWriter,
  session: number,
  sequence: number,
  acknowledged: number,
  timeoutMs: number,
  trace?: string,
): void {
  out.uint(session);
  out.uint(sequence);
  out.uint(acknowledged);
  out.uint(timeoutMs);
  if (!trace) return;
  out.u8(TRACE_MARK);
  out.text(trace);
}

/**
 * In place of a `write`'s operation code, announces a `traceparent`. A `query` carries it at the
 * end instead.
 */
export const TRACE_MARK = 0;

/** The consistency level of a read, as in the client API. */
export type StreamConsistency =
  'linearizable' | 'session' | 'stale' | { readonly maxLagMs: number };

/** Consistency levels, indexed by wire code. */
export const LEVELS = ['linearizable', 'session', 'stale'] as const;
/** Wire code of `maxLagMs`. The bound follows. */
export const LEVEL_MAX_LAG = 3;

/** The header of a `query`. */
export interface StreamQuery {
  /** Respond with `columns` and `rows` frames instead of one `result`. */
  readonly stream: boolean;
  /** Include the names of the tables that the statement reads. */
  readonly tables: boolean;
  /** The statement is a module operation. */
  readonly call?: boolean | undefined;
  /** See `QueryRequest.isUnlimited`. */
  readonly isUnlimited?: boolean | undefined;
  readonly consistency: StreamConsistency;
  readonly minIndex: number;
  /** Cluster id that `minIndex` belongs to, '' when unknown. */
  readonly history: string;
  readonly timeoutMs: number;
  /** 0 means the node's limit. */
  readonly maxRows: number;
  readonly maxBytes: number;
  /** Initial flow control credit of a stream, in bytes. */
  readonly credit: number;
}

/** Flags in the first byte of a query, for `stream`, `tables` and `call`. */
export const FLAG_STREAM = 1;
export const FLAG_TABLES = 2;
export const FLAG_CALL = 4;
/** The query ends with a `traceparent`, which may be empty, and a `DatabaseRef`. */
export const FLAG_DATABASE = 8;
/** The database's `readMs` does not apply. */
export const FLAG_UNLIMITED = 16;

export function writeQueryHeader(
  out: ByteWriter,
  query: StreamQuery,
  namesDatabase?: boolean,
): void {
  const { consistency } = query;
  const call = query.call ? FLAG_CALL : 0;
  out.u8(
    (query.stream ? FLAG_STREAM : 0) |
      (query.tables ? FLAG_TABLES : 0) |
      call |
      (query.isUnlimited ? FLAG_UNLIMITED : 0) |
      (namesDatabase ? FLAG_DATABASE : 0),
  );
  if (typeof consistency === 'string') {
    out.u8(LEVELS.indexOf(consistency));
  } else {
    out.u8(LEVEL_MAX_LAG);
    out.f64(consistency.maxLagMs);
  }
  out.uint(query.minIndex);
  out.text(query.history);
  out.uint(query.timeoutMs);
  out.uint(query.maxRows);
  out.uint(query.maxBytes);
  out.uint(query.credit);
}

/** Appends the statement of a query. Throws `BAD_REQUEST` for values that SQL cannot hold. */
export function writeQueryStatement(
  out: ByteWriter,
  sql: string,
  params: Params<SqlInput> | undefined,
): void {
  out.text(sql, SQL_TEXT);
  writeParams(out, params);
}

export interface StreamResult {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly SqlValue[])[];
  readonly index: number;
  readonly lagMs: number | null;
  /** Present when the query asked for it. */
  readonly tables?: readonly string[] | undefined;
}

export function readResult(
  input: ByteReader,
  end: number,
): {
  columns: Column[];
  rows: SqlValue[][];
  index: number;
  lagMs: number | null;
  tables: string[] | undefined;
} {
  const index = input.uint();
  const lagMs = input.f64();
  const named = input.uint();
  if (named > end) throw malformed('table count');
  const tables = named === 0 ? undefined : Array.from({ length: named - 1 }, () => input.text());
  const columns = readColumns(input);
  const rows = readRows(input, columns.length);
  finishFrame(input, end);
  return { columns, rows, index, lagMs: lagMs < 0 ? null : lagMs, tables };
}

/**
 * Methods of `call`. Their JSON arguments and responses are described in
 * `docs/wire/client-protocol.md`.
 */
export const STREAM_METHODS = [
  'ready',
  'status',
  'settings',
  'metrics',
  'admin',
  'snapshot',
  'export',
  'backup',
  'whoami',
  'statements',
  'resumableExport',
  'closeExport',
  'database',
  'migration',
] as const;
export type StreamMethod = (typeof STREAM_METHODS)[number];

/** `credit` is the initial flow control credit for the chunks of an export. */
export function writeCall(
  out: ByteWriter,
  method: StreamMethod,
  timeoutMs: number,
  credit: number,
  argument: string,
): void {
  out.text(method);
  out.uint(timeoutMs);
  out.uint(credit);
  out.text(argument);
}
