/** The server's side of the requests in `stream-requests.ts`. */

import type { Deadline } from '../../util/deadline.ts';
import { type ByteReader, type ByteWriter, malformed } from '../bytes.ts';
import { databaseNameIn } from '../databases.ts';
import { writeColumns, writeRows } from '../result.ts';
import { type Params, readParams, type SqlInput } from '../value.ts';
import {
  DATABASE_MARK,
  type DatabaseRef,
  FLAG_CALL,
  FLAG_DATABASE,
  FLAG_STREAM,
  FLAG_TABLES,
  FLAG_UNLIMITED,
  LEVEL_MAX_LAG,
  LEVELS,
  ORDER_MARK,
  RESTARTS,
  type StreamQuery,
  type StreamResult,
  TRACE_MARK,
} from './requests.ts';
import { finishFrame } from './stream.ts';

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
