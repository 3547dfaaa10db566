/**
 * Extracts a write's SQL for the statement log. Only a prefix is read, because an operation may
 * have megabytes.
 */

import { ByteReader, ByteWriter, SQL_TEXT } from '../../wire/bytes.ts';
import { FIRST_MODULE_CODE, isStep, Op, runsSql } from '../../wire/operation.ts';
import { decodeOperation, readOperation } from '../../wire/operation-reader.ts';
import { decodeStep } from '../../wire/transaction-steps.ts';
import type { WriteRequest } from '../contract.ts';

/** Maximum characters of SQL in a log line. */
export const MAX_SQL_LENGTH = 2000;
/** Maximum bytes of an operation that are encoded and read, besides its SQL. */
const MAX_BYTES = 64 * 1024;
const DECODER = new TextDecoder();

/** Names of the operations that run SQL, by code. */
const NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(Op).flatMap(([name, code]) => (runsSql(code) ? [[code, name] as const] : [])),
);

export interface LoggedStatement {
  readonly op: string;
  readonly database?: WriteRequest['database'];
  readonly sql: string | undefined;
  /** For a write: its individual statements, each possibly truncated. */
  readonly texts?: readonly string[];
}

/** Truncates long SQL without splitting a surrogate pair. */
export function shorten(sql: string, maxLength: number = MAX_SQL_LENGTH): string {
  if (sql.length <= maxLength) return sql;
  const isWithin = sql.codePointAt(maxLength - 1)! > 0xffff;
  return `${sql.slice(0, maxLength - (isWithin ? 1 : 0))}…`;
}

/** Up to `maxBytes` of the SQL that is encoded at the offset `at`. */
export function sqlAt(bytes: Uint8Array, at: number, maxBytes: number): string {
  const input = new ByteReader(bytes, at);
  return DECODER.decode(input.raw(Math.min(input.uint(), input.remaining, maxBytes)));
}

/**
 * Describes a write for the log; null for session operations. It tolerates operations that cannot
 * be encoded. `maxLength` limits its `texts`.
 */
export function statementOf(
  { operation }: Pick<WriteRequest, 'operation'>,
  withText: boolean,
  callName: (code: number) => string,
  maxLength: number = MAX_SQL_LENGTH,
): LoggedStatement | null {
  const maxBytes = withText ? MAX_BYTES + 3 * maxLength : 1;
  const bytes =
    operation instanceof Uint8Array ? operation : encodePrefix(operation, maxBytes, maxLength);
  const op = NAMES.get(bytes[0]!);
  if (op !== undefined) return withText ? withTexts(op, bytes, maxLength) : { op, sql: undefined };
  if (isStep(bytes[0]))
    return (withText && stepWithText(bytes)) || { op: 'transaction', sql: undefined };
  if (bytes[0] === Op.settings)
    return { op: 'settings', sql: withText ? patchIn(bytes) : undefined };
  if (bytes[0]! >= FIRST_MODULE_CODE) return { op: callName(bytes[0]!), sql: undefined };
  return bytes.length === 0 ? { op: 'write', sql: undefined } : null;
}

/** A writer that throws when it reaches a size limit. */
class PrefixWriter extends ByteWriter {
  readonly #maxBytes: number;
  readonly #maxLength: number;

  constructor(maxBytes: number, maxLength: number) {
    super();
    this.#maxBytes = maxBytes;
    this.#maxLength = maxLength;
  }

  override reserve(count: number): void {
    if (this.length + count > this.#maxBytes) throw new RangeError('enough');
    super.reserve(count);
  }

  override text(value: string): void {
    super.text(shorten(value, this.#maxLength));
  }
}

function encodePrefix(
  write: (out: ByteWriter) => void,
  maxBytes: number,
  maxLength: number,
): Uint8Array {
  const out = new PrefixWriter(maxBytes, maxLength);
  try {
    write(out);
  } catch {
    // The limit was reached, or the operation is invalid, which is reported to its sender
    // elsewhere.
  }
  return out.view();
}

function stepWithText(bytes: Uint8Array): LoggedStatement | null {
  const op = 'transaction';
  try {
    const { action, statement, operation } = decodeStep(bytes);
    if (operation !== undefined) return withTexts(NAMES.get(operation[0]!)!, operation);
    if (statement !== undefined)
      return withTexts(op, statement, MAX_SQL_LENGTH, (texts) => texts.text(SQL_TEXT));
    const isEnd = action === 'commit' || action === 'rollback';
    const sql = (isEnd ? action : `begin ${action}`).toUpperCase();
    return { op, sql, texts: [sql] };
  } catch {
    return null;
  }
}

function patchIn(bytes: Uint8Array): string | undefined {
  const decoded = decodeOperation(bytes);
  return decoded.op === 'settings' ? JSON.stringify(decoded.patch) : undefined;
}

function withTexts(
  op: string,
  bytes: Uint8Array,
  maxLength: number = MAX_SQL_LENGTH,
  read: (texts: ByteReader) => unknown = readOperation,
): LoggedStatement {
  const texts = new SqlCollector(bytes.subarray(0, MAX_BYTES + maxLength));
  texts.maxLength = maxLength;
  try {
    read(texts);
  } catch {
    // The limit was reached, or the bytes are truncated or malformed.
  }
  return { op, sql: shorten(texts.found.join('; ')), texts: texts.found };
}

/** Collects the SQL strings from the prefix of an operation. */
class SqlCollector extends ByteReader {
  readonly found: string[] = [];
  maxLength: number = MAX_SQL_LENGTH;
  #length = 0;

  /** Disables the count checks, because lists may be truncated. */
  override get remaining(): number {
    return Number.POSITIVE_INFINITY;
  }

  override text(label?: string): string {
    if (label !== SQL_TEXT) return super.text();
    const bytes = this.raw(Math.min(this.uint(), this.end - this.at));
    const sql = DECODER.decode(bytes.subarray(0, 4 * this.maxLength));
    this.found.push(sql);
    this.#length += sql.length;
    if (this.#length > this.maxLength) throw new RangeError('enough');
    return sql;
  }
}
