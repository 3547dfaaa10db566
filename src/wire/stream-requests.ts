/** Reads, writes and calls of remote clients as bytes, and how fresh a read may ask to be. */
import { type ByteReader, type ByteWriter, malformed, SQL_TEXT } from './bytes.ts';
import { type Column, readColumns, readRows } from './result.ts';
import { finishFrame } from './stream.ts';
import { type Params, type SqlInput, type SqlValue, writeParams } from './value.ts';

/** Appends what stands before the operation's bytes in a `write`. Session 0 is the node's own session. */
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

/** In a `write`, where the operation would begin: a `traceparent` comes first. In a `query` it stands last. */
export const TRACE_MARK = 0;

/** How fresh a read must be; the same words as in the API. */
export type StreamConsistency =
  | 'linearizable'
  | 'session'
  | 'stale'
  | { readonly maxLagMs: number };

/** Consistencies by their number in a query. */
export const LEVELS = ['linearizable', 'session', 'stale'] as const;
/** Stands for a bound of the lag, which follows. */
export const LEVEL_MAX_LAG = 3;

/** What stands before the statement in a `query`. */
export interface StreamQuery {
  /** Rows come as `columns`, `rows`, `rows` … instead of one `result`. */
  readonly stream: boolean;
  /** The result names the tables that the statement reads. */
  readonly tables: boolean;
  /** The statement is the name of a module's operation, with its arguments. */
  readonly call?: boolean | undefined;
  readonly consistency: StreamConsistency;
  readonly minIndex: number;
  /** Cluster id that `minIndex` belongs to, '' when unknown. */
  readonly history: string;
  readonly timeoutMs: number;
  /** 0: as the node has it. */
  readonly maxRows: number;
  readonly maxBytes: number;
  /** Bytes of rows that may come before more are granted (streams). */
  readonly credit: number;
}

/** In the first byte of a query: rows come in frames of their own. */
export const FLAG_STREAM = 1;
/** In the first byte of a query: the tables are named. */
export const FLAG_TABLES = 2;
/** In the first byte of a query: it is an operation of a module. */
export const FLAG_CALL = 4;

/** Appends the part of a query before its statement. */
export function writeQueryHeader(out: ByteWriter, query: StreamQuery): void {
  const { consistency } = query;
  const call = query.call ? FLAG_CALL : 0;
  out.u8((query.stream ? FLAG_STREAM : 0) | (query.tables ? FLAG_TABLES : 0) | call);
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

/** A result as it travels. */
export interface StreamResult {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly SqlValue[])[];
  readonly index: number;
  readonly lagMs: number | null;
  /** Present when the query asked for it. */
  readonly tables?: readonly string[] | undefined;
}

/** The opposite of `writeResult`. */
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

/** Methods of `call`; arguments and answers are JSON objects, described in the protocol document. */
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
] as const;
/** Name of a method. */
export type StreamMethod = (typeof STREAM_METHODS)[number];

/** Appends the body of a `call`. `credit`: bytes of chunks that may come (export). */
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
