/** The client protocol's requests: writes, queries and calls. */

import type { Deadline } from '../../util/deadline.ts';
import { type ByteReader, type ByteWriter, malformed, SQL_TEXT } from '../bytes.ts';
import { type DatabaseId, databaseNameIn } from '../databases.ts';
import { type Column, readColumns, readRows, writeColumns, writeRows } from '../result.ts';
import { type Params, readParams, type SqlInput, type SqlValue, writeParams } from '../value.ts';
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
const ORDER_MARK = 29;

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
const LEVEL_MAX_LAG = 3;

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
const FLAG_UNLIMITED = 16;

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

export interface DecodedQuery extends StreamQuery {
  readonly sql: string;
  readonly database?: DatabaseRef | undefined;
  readonly trace?: string | undefined;
  readonly params: Params<SqlInput> | undefined;
}

/** Throws `BAD_REQUEST` if the query is malformed or a parameter is a reference. */
export function readQuery(input: ByteReader, end: number): DecodedQuery {
  const first = input.u8();
  const flags = first & ~(FLAG_DATABASE | FLAG_UNLIMITED);
  const level = input.u8();
  const query = {
    stream: (flags & FLAG_STREAM) !== 0,
    tables: (flags & FLAG_TABLES) !== 0,
    call: flags === FLAG_CALL,
    isUnlimited: (first & FLAG_UNLIMITED) !== 0 || undefined,
    consistency: level === LEVEL_MAX_LAG ? { maxLagMs: input.f64() } : LEVELS[level],
    minIndex: input.uint(),
    history: input.text(),
    timeoutMs: input.uint(),
    maxRows: input.uint(),
    maxBytes: input.uint(),
    credit: input.uint(),
    sql: input.text(),
    params: readParams(input) as Params<SqlInput> | undefined,
    trace: input.at < end ? input.text() || undefined : undefined,
    database: first & FLAG_DATABASE ? readDatabaseRef(input) : undefined,
  };
  finishFrame(input, end);
  const { consistency } = query;
  if (consistency === undefined || flags > FLAG_CALL) throw malformed('flags of a query');
  if (query.params !== undefined) refuseRefs(query.params);
  return { ...query, consistency };
}

/** The `traceparent` before the operation of a write, if there is one. */
export function readTrace(input: ByteReader, end: number): string | undefined {
  if (input.at >= end || input.bytes[input.at] !== TRACE_MARK) return undefined;
  input.at++;
  return input.text();
}

/** The database after the `traceparent` of a write, if it names one. */
export function readDatabaseOfWrite(input: ByteReader, end: number): DatabaseRef | undefined {
  if (input.at + 1 >= end || input.bytes[input.at] !== DATABASE_MARK) return undefined;
  input.at++;
  return readDatabaseRef(input);
}

/** The field after the database of the write with this sequence number; 0 if it is absent. */
export function readPredecessor(input: ByteReader, end: number, sequence: number): number {
  if (input.at >= end || input.bytes[input.at] !== ORDER_MARK) return 0;
  input.at++;
  const predecessor = input.uint();
  if (predecessor >= sequence) throw malformed('the predecessor of a write');
  return predecessor;
}

function readDatabaseRef(input: ByteReader): DatabaseRef {
  const name = input.text();
  return { name: name && databaseNameIn(name), id: input.uint() };
}

function refuseRefs(params: Params<SqlInput>): void {
  for (const value of Array.isArray(params) ? params : Object.values(params)) {
    if (value !== null && typeof value === 'object' && '$ref' in value) {
      throw malformed('a $ref outside a transaction');
    }
  }
}

export function writeResult(out: ByteWriter, result: StreamResult): void {
  writeResultHead(out, result);
  writeRows(out, result.rows);
}

/** Writes the part of a result before its rows. */
export function writeResultHead(out: ByteWriter, result: StreamResult): void {
  out.uint(result.index);
  out.f64(result.lagMs ?? -1);
  out.uint(result.tables === undefined ? 0 : result.tables.length + 1);
  if (result.tables) for (const table of result.tables) out.text(table);
  writeColumns(out, result.columns);
}

/** Reads the timeout field of a request, and limits it to `maxMs`. */
export function decodeDeadline(encoded: number, maxMs: number): Deadline {
  return {
    timeoutMs: Math.min(Math.max(encoded % RESTARTS, 1), maxMs),
    waitForLongWrites: encoded >= RESTARTS,
  };
}

export interface DecodedCall extends Deadline {
  readonly method: string;
  readonly credit: number;
  /** JSON text. */
  readonly argument: string;
  readonly database?: DatabaseRef | undefined;
}

export function readCall(input: ByteReader, end: number): DecodedCall {
  const call = {
    method: input.text(),
    timeoutMs: input.uint(),
    credit: input.uint(),
    argument: input.text(),
    database: input.at < end ? readDatabaseRef(input) : undefined,
  };
  finishFrame(input, end);
  return call;
}
