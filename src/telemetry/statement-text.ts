/** How much of a write's SQL the log shows. Only its beginning is looked at: an operation may have megabytes. */

import type { WriteRequest } from '../node/contract.ts';
import { ByteReader, ByteWriter, SQL_TEXT } from '../wire/bytes.ts';
import {
  decodeOperation,
  FIRST_MODULE_CODE,
  isStep,
  Op,
  readOperation,
} from '../wire/operation.ts';
import { decodeStep } from '../wire/transaction-steps.ts';

/** Longest text, characters: a log is read by people. */
export const MAX_SQL_LENGTH = 2000;
/** So much of an operation is encoded and read at most. */
const MAX_BYTES = 64 * 1024;

/** Operations that hold SQL, by their codes. */
const NAMES: ReadonlyMap<number, string> = new Map(
  (['execute', 'txn', 'batch', 'migrate'] as const).map((name) => [Op[name], name]),
);

/** A statement as a line of the log has it. */
export interface LoggedStatement {
  readonly op: string;
  readonly sql: string | undefined;
  /** Of a write: its texts one by one, of which each may be cut. */
  readonly texts?: readonly string[];
}

/** Cuts a long text, never within a character. */
export function shorten(sql: string): string {
  if (sql.length <= MAX_SQL_LENGTH) return sql;
  const isWithin = sql.codePointAt(MAX_SQL_LENGTH - 1)! > 0xffff;
  return `${sql.slice(0, MAX_SQL_LENGTH - (isWithin ? 1 : 0))}…`;
}

/** What a write is, null when it has nothing to say (sessions). It is encoded already, or refuses to be. */
export function statementOf(
  { operation }: Pick<WriteRequest, 'operation'>,
  withText: boolean,
  callName: (code: number) => string,
): LoggedStatement | null {
  const bytes =
    operation instanceof Uint8Array ? operation : beginningOf(operation, withText ? MAX_BYTES : 1);
  const op = NAMES.get(bytes[0]!);
  if (op !== undefined) return withText ? withTexts(op, bytes) : { op, sql: undefined };
  if (isStep(bytes[0]))
    return (withText && stepWithText(bytes)) || { op: 'transaction', sql: undefined };
  if (bytes[0] === Op.settings)
    return { op: 'settings', sql: withText ? patchIn(bytes) : undefined };
  if (bytes[0]! >= FIRST_MODULE_CODE) return { op: callName(bytes[0]!), sql: undefined };
  return bytes.length === 0 ? { op: 'write', sql: undefined } : null;
}

/** Ends when there is enough. */
class Beginning extends ByteWriter {
  readonly #most: number;

  constructor(most: number) {
    super();
    this.#most = most;
  }

  override reserve(count: number): void {
    if (this.length + count > this.#most) throw new RangeError('enough');
    super.reserve(count);
  }

  override text(value: string): void {
    super.text(shorten(value));
  }
}

/** As much as can be encoded. */
function beginningOf(write: (out: ByteWriter) => void, most: number): Uint8Array {
  const out = new Beginning(most);
  try {
    write(out);
  } catch {
    // There was enough, or the operation holds what cannot be encoded, which its sender is told.
  }
  return out.view();
}

function stepWithText(bytes: Uint8Array): LoggedStatement | null {
  const op = 'transaction';
  try {
    const { action, statement } = decodeStep(bytes);
    if (statement !== undefined) return withTexts(op, statement, (texts) => texts.text(SQL_TEXT));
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
  read: (texts: ByteReader) => unknown = readOperation,
): LoggedStatement {
  const texts = new SqlTexts(bytes.subarray(0, MAX_BYTES));
  try {
    read(texts);
  } catch {
    // There was enough, the bytes end here, or they are no operation.
  }
  return { op, sql: shorten(texts.found.join('; ')), texts: texts.found };
}

/** Gathers the SQL of an operation of which only the beginning is here. */
class SqlTexts extends ByteReader {
  readonly found: string[] = [];
  #length = 0;

  /** Lists may be longer than what is here of them. */
  override get remaining(): number {
    return Number.POSITIVE_INFINITY;
  }

  override text(given?: string): string {
    if (given !== SQL_TEXT) return super.text();
    const bytes = this.raw(Math.min(this.uint(), this.end - this.at));
    const sql = new TextDecoder().decode(bytes.subarray(0, 4 * MAX_SQL_LENGTH));
    this.found.push(sql);
    this.#length += sql.length;
    if (this.#length > MAX_SQL_LENGTH) throw new RangeError('enough');
    return sql;
  }
}
