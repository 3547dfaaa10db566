/** Decodes operations. Clients only encode them, so their bundles omit this module. */

import { ACTION } from './action.ts';
import { ByteReader, malformed, readCounted, SQL_TEXT } from './bytes.ts';
import { EXPECTATION } from './expectation.ts';
import { readLoggedStatements } from './logged-statements.ts';
import {
  type DecodedOperation,
  type DecodedStatement,
  FIRST_MODULE_CODE,
  FLAG_GUARD,
  FLAG_REPEATS_SQL,
  FLAG_SLOW,
  GUARD,
  type Guard,
  isQueueable,
  LAYOUTS,
  NAMES,
  Op,
  STATEMENT_CALL,
  STATEMENT_EXPECT,
  STATEMENT_MANY,
} from './operation.ts';
import { readCommitPart } from './page-commit.ts';
import { sampleOf } from './table-events.ts';
import { readUploadedWrite, UPLOAD_HEAD } from './upload.ts';
import { readParams } from './value.ts';

/**
 * Decodes all of `input` as one operation. `previousSql` is the last SQL before it in its entry.
 * Throws `BAD_REQUEST` if it is malformed.
 */
export function readOperation(
  input: ByteReader,
  previousSql: string | null = null,
): DecodedOperation {
  const operation = readBody(input, input.u8(), previousSql);
  input.finish();
  return operation;
}

function readBody(input: ByteReader, code: number, previousSql: string | null): DecodedOperation {
  if (code >= FIRST_MODULE_CODE) return { op: 'call', code, params: readParams(input) };
  const op = NAMES.get(code);
  switch (op) {
    case undefined:
      throw malformed(`operation ${code}`);
    case 'execute': {
      const flags = input.u8();
      const sql = flags & FLAG_REPEATS_SQL ? previousSql : input.text(SQL_TEXT);
      // A client's operation has no previous SQL, and must never refer to another client's.
      if (sql === null) throw malformed('a text that stands elsewhere');
      return { op: 'execute', slow: (flags & FLAG_SLOW) !== 0, sql, params: readParams(input) };
    }
    case 'txn':
      return readTransaction(input);
    case 'connection':
      return { op: 'txn', slow: false, guard: undefined, statements: readLoggedStatements(input) };
    case 'pages': {
      const { summary } = readCommitPart(input);
      const statements = (summary ? sampleOf(summary) : []).map((sql) => statementOf(sql));
      return { op: 'txn', slow: false, guard: undefined, statements };
    }
    case 'upload':
      return { op, statements: readUpload(input) };
    case 'userUpload':
      return { op: 'upload', statements: readUpload(input, input.wholeText()) };
    case 'action':
      return { op, statements: [readCall(input)] };
    case 'batch': {
      const { sql, slow = false, atomic = false, lock } = LAYOUTS.batch.read(input);
      return { op, slow, atomic, sql, ...(lock && { lock }) };
    }
    default:
      return { op, ...LAYOUTS[op].read(input) } as DecodedOperation;
  }
}

/** Describes an action as a statement. Its caller is a parameter, because listings can withhold those. */
function readCall(input: ByteReader, uploader?: string): DecodedStatement {
  const { subject, name, args } = ACTION.read(input);
  return statementOf(`action ${name}`, { ...(args as object), user: uploader ?? subject });
}

/** With a `subject`, the writes are actions. */
function readUpload(input: ByteReader, subject?: string): DecodedStatement[] {
  UPLOAD_HEAD.read(input);
  return readCounted(input, () => {
    const { isRejected, body } = readUploadedWrite(input);
    if (isRejected) return [];
    const isAllowed = subject === undefined ? isQueueable(body) : body[0] === Op.action;
    if (!isAllowed) throw malformed('a write of an upload');
    const end = input.at;
    input.at -= body.length;
    const code = input.u8();
    const statements =
      code === Op.action ? [readCall(input, subject)] : statementsIn(readBody(input, code, null));
    if (input.at !== end) throw malformed('a write of an upload');
    return statements;
  }).flat();
}

/** The SQL of an `execute`, `txn` or `batch`. A batch counts as one statement. */
export function statementsIn(operation: DecodedOperation): readonly DecodedStatement[] {
  if ('statements' in operation) return operation.statements;
  if (!('sql' in operation)) return [];
  return [statementOf(operation.sql, 'params' in operation ? operation.params : undefined)];
}

function statementOf(sql: string, params?: DecodedStatement['params']): DecodedStatement {
  return { sql, params, many: undefined, expect: undefined, call: undefined };
}

/** Reads a transaction after its code, using `read` for each statement. */
export function readTransaction(
  input: ByteReader,
  read: typeof readStatement = readStatement,
): DecodedOperation & { readonly op: 'txn' } {
  const { slow = false, guard } = LAYOUTS.txn.read(input);
  return { op: 'txn', slow, guard, statements: readCounted(input, () => read(input)) };
}

/** Reads a statement of a transaction, using `readList` for each list of `many`. */
export function readStatement(
  input: ByteReader,
  readList: typeof readParams = readParams,
): DecodedStatement {
  const sql = input.text(SQL_TEXT);
  const shape = input.u8();
  const expect = shape & STATEMENT_EXPECT ? EXPECTATION.read(input) : undefined;
  const many = shape & STATEMENT_MANY ? readCounted(input, () => readList(input)) : undefined;
  const call = shape & STATEMENT_CALL ? (true as const) : undefined;
  return { sql, expect, many, params: many ? undefined : readParams(input), call };
}

/** Reads the guard that follows a transaction's flags, if there is one. */
export function readGuard(input: ByteReader, flags: number): Guard | undefined {
  return flags & FLAG_GUARD ? GUARD.read(input) : undefined;
}

export function decodeOperation(bytes: Uint8Array): DecodedOperation {
  return readOperation(new ByteReader(bytes));
}
