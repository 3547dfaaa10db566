/**
 * Which operations a write can be (statement, transaction, batch, migration, settings), with their codes and flags in
 * the log. The same bytes travel from the client through the log to every replica, so they are encoded once.
 */
import { ByteReader, type ByteWriter, malformed, readCounted, SQL_TEXT } from './bytes.ts';
import { QuorliteError } from './error.ts';
import { EXPECTATION, type Expectation } from './expectation.ts';
import { ofStatement } from './input.ts';
import { flagged, type Layout, list, NAMED_NUMBERS, record, TEXT, UINT } from './layout.ts';
import {
  type BoundValue,
  type Params,
  type Ref,
  readParams,
  type SqlInput,
  writeParams,
} from './value.ts';

/** Codes of operations, grouped by the module that owns them. Append only. */
export const Op = {
  execute: 1,
  txn: 2,
  batch: 3,
  migrate: 4,
  openSession: 16,
  closeSession: 17,
  /** Lets what is due expire; proposed by the leader when no write comes. */
  tick: 18,
  settings: 24,
} as const;
/** Codes from here on belong to modules (`src/modules`). Behind them stand the arguments, as parameters do. */
export const FIRST_MODULE_CODE = 32;
export type Op = (typeof Op)[keyof typeof Op];
/** A step of an interactive transaction (`transaction-steps.ts`). It has no session, and is in no log. */
export const STEP_CODE = 30;
/** The step that commits writes: the leader puts the transaction's transcript in its place. */
export const COMMIT_CODE = 31;

/** Whether an operation with this code is one of those two. */
export function isStep(code: number | undefined): boolean {
  return code === STEP_CODE || code === COMMIT_CODE;
}

/** One statement with its parameters. */
export interface Statement {
  /** One SQL statement. */
  readonly sql: string;
  /** Its parameters. A value can be a `ref()` to the result of an earlier statement. */
  readonly params?: Params<SqlInput | Ref> | undefined;
  /** Runs the statement once per parameter list. Cannot be combined with `params`. */
  readonly many?: readonly Params<SqlInput | Ref>[] | undefined;
  /** Conditions on the result. If one fails, the transaction rolls back with `EXPECTATION_FAILED`. */
  readonly expect?: Expectation | undefined;
}

/** A module's operation among the statements of a transaction: its name, and its arguments as `params`. */
export interface CallStatement extends Statement {
  readonly call: true;
}

/** An optimistic concurrency check: the transaction fails with `CONFLICT` if one of `tables` changed after `index`. */
export interface Guard {
  /** The log index at which the caller read the tables. */
  readonly index: number;
  /** Names of the tables or views that must be unchanged. */
  readonly tables: readonly string[];
}

/** A schema migration. Each one is applied once, as one transaction. */
export interface Migration {
  /** Unique number. Migrations are applied in ascending order of `id`. */
  readonly id: number;
  /** Descriptive name, shown in results and errors. */
  readonly name: string;
  /** The SQL script. Changing its statements after it was applied causes `MIGRATION_MISMATCH`. */
  readonly sql: string;
}

/** An operation in JavaScript's shape. */
export type Operation =
  | {
      readonly op: 'execute';
      readonly sql: string;
      readonly params?: Params<SqlInput> | undefined;
      readonly slow?: boolean | undefined;
      readonly distinct?: boolean | undefined;
    }
  | {
      readonly op: 'txn';
      readonly statements: readonly (Statement | CallStatement)[];
      /** There are operations of modules among them; found out unless given. */
      readonly calls?: boolean | undefined;
      /** It is a request of an import (`import-steps.ts`). */
      readonly imports?: boolean | undefined;
      readonly transcript?: Uint8Array | undefined;
      readonly guard?: Guard | undefined;
      readonly slow?: boolean | undefined;
      readonly distinct?: boolean | undefined;
    }
  | {
      readonly op: 'batch';
      readonly sql: string;
      readonly atomic: boolean;
      readonly slow?: boolean | undefined;
      readonly distinct?: boolean | undefined;
    }
  | { readonly op: 'migrate'; readonly migrations: readonly Migration[] }
  | { readonly op: 'openSession'; readonly session: number }
  | { readonly op: 'closeSession'; readonly session: number }
  | { readonly op: 'tick' }
  | { readonly op: 'settings'; readonly patch: { readonly [name: string]: number } }
  /** An operation of a module. */
  | { readonly op: 'call'; readonly code: number; readonly params: Params | undefined };

// Bits of the byte behind the code of an `execute`, `txn` or `batch`.

/** It may run long. */
export const FLAG_SLOW = 1;
/** Of a `batch`: all of it takes effect, or nothing. */
export const FLAG_ATOMIC = 2;
const FLAG_GUARD = 4;
/** In log entries alone: the text of this `execute` is that of the last one before it in the entry that has any. */
export const FLAG_TEXT_ABOVE = 8;
/** The sender makes objects of rows, so a result in which two columns have one name is an error; level 1 ignores it. */
export const FLAG_DISTINCT = 16;
/** A transaction holds operations of modules. */
const FLAG_CALLS = 32;
/** Its one statement is a request of an import. It has `FLAG_CALLS`, too: its code comes with that of modules. */
const FLAG_IMPORT = 64;
/** It is what an interactive transaction has run (`interactive/transcript.ts`); only leaders make one. */
export const FLAG_TRANSCRIPT = 128;

// Bits of the byte behind the text of a statement in a transaction.

/** It has many lists of parameters. */
export const STATEMENT_MANY = 1;
/** Behind the flags stands what it is expected to do. */
export const STATEMENT_EXPECT = 2;
/** It is an operation of a module. */
const STATEMENT_CALL = 4;

/** SQL, of which a refusal says whose it is. */
function sqlText<Whole>(whose: (whole: Whole) => string): Layout<string, Whole> {
  return {
    write: (out, sql, whole) => out.text(sql, whose(whole!)),
    read: (input) => input.text(SQL_TEXT),
  };
}

const MIGRATION_TEXT = sqlText<Migration>(({ id }) => `migration ${id}`);
/** What stands behind the code of a `migrate`. */
export const MIGRATIONS: Layout<readonly Migration[]> = list(
  record<Migration>({
    id: UINT,
    name: { ...MIGRATION_TEXT, read: TEXT.read },
    sql: MIGRATION_TEXT,
  }),
);
const GUARD = record<Guard>({ index: UINT, tables: list(TEXT) });
const MANNER = { slow: FLAG_SLOW, distinct: FLAG_DISTINCT };

type Body<K> = Omit<Extract<Operation, { readonly op: K }>, 'op' | 'statements'>;
type Described = Exclude<Operation['op'], 'execute' | 'call'>;

/**
 * What stands behind the code of an operation. Statements with parameters, alone or behind the head of a `txn`, come by the hundred
 * thousand a second, and have functions of their own.
 */
const LAYOUTS: { readonly [K in Described]: Layout<Body<K>> } = {
  txn: flagged<Body<'txn'>>(
    {
      ...MANNER,
      guard: FLAG_GUARD,
      calls: FLAG_CALLS,
      imports: FLAG_IMPORT,
      transcript: FLAG_TRANSCRIPT,
    },
    {
      transcript: { write: (out, bytes) => out.blob(bytes), read: (input) => input.blob() },
      guard: GUARD,
    },
  ),
  batch: flagged<Body<'batch'>>(
    { ...MANNER, atomic: FLAG_ATOMIC },
    { sql: sqlText(() => SQL_TEXT) },
  ),
  migrate: record({ migrations: MIGRATIONS }),
  openSession: record({ session: UINT }),
  closeSession: record({ session: UINT }),
  tick: record({}),
  settings: record({ patch: NAMED_NUMBERS }),
};
const NAMES = new Map(
  Object.entries(Op).map(([name, code]) => [code as number, name as keyof typeof Op]),
);

/** Hot path of `writeOperation` for a single statement. */
export function writeExecute(
  out: ByteWriter,
  sql: string,
  params: Params<SqlInput> | undefined,
  slow: boolean,
  distinct: boolean = false,
): void {
  const { above } = out;
  const flags = (slow ? FLAG_SLOW : 0) | (distinct ? FLAG_DISTINCT : 0);
  out.u8(Op.execute);
  if (above?.repeats(sql)) {
    out.u8(flags | FLAG_TEXT_ABOVE);
  } else {
    out.u8(flags);
    const at = out.length;
    out.text(sql, SQL_TEXT);
    above?.wrote(sql, at, out.length);
  }
  writeParams(out, params);
}

/** Appends an operation. Throws `BAD_REQUEST` for values that SQL cannot hold. */
export function writeOperation(out: ByteWriter, operation: Operation): void {
  switch (operation.op) {
    case 'execute':
      writeExecute(
        out,
        operation.sql,
        operation.params,
        operation.slow === true,
        operation.distinct === true,
      );
      return;
    case 'txn':
      writeTransaction(out, operation);
      return;
    case 'call':
      out.u8(operation.code);
      writeParams(out, operation.params);
      return;
    default:
      out.u8(Op[operation.op]);
      LAYOUTS[operation.op].write(out, operation as never);
  }
}

/** Whether a statement of a transaction is an operation of a module. */
export function isCall(statement: Statement): statement is CallStatement {
  return 'call' in statement;
}

function writeTransaction(out: ByteWriter, operation: Operation & { op: 'txn' }): void {
  const { statements } = operation;
  beginTransaction(out, operation);
  for (let i = 0; i < statements.length; i++) writeStatement(out, statements[i]!, i);
}

/** Appends what stands before the statements of a transaction. */
export function beginTransaction(out: ByteWriter, operation: Operation & { op: 'txn' }): void {
  const { statements, slow, distinct, guard, imports, calls = statements.some(isCall) } = operation;
  out.u8(Op.txn);
  LAYOUTS.txn.write(out, { slow, distinct, guard, calls, imports });
  out.uint(statements.length);
}

/** Appends a statement; what is refused is told with its position. */
function writeStatement(out: ByteWriter, statement: Statement, position: number): void {
  let run: number | undefined;
  try {
    const { many, params } = statement;
    beginStatement(out, statement);
    if (many) for (run = 0; run < many.length; run++) writeParams(out, many[run]);
    else writeParams(out, params);
  } catch (error) {
    throw ofStatement(error, position, run);
  }
}

/** Appends what stands before the parameters of a statement, or before its lists of them. */
export function beginStatement(out: ByteWriter, statement: Statement): void {
  const { sql, params, many, expect } = statement;
  if (many !== undefined && params !== undefined) {
    throw new QuorliteError('BAD_REQUEST', 'a statement takes params or many, not both');
  }
  out.text(sql, SQL_TEXT);
  const call = isCall(statement) ? STATEMENT_CALL : 0;
  out.u8((many ? STATEMENT_MANY : 0) | (expect ? STATEMENT_EXPECT : 0) | call);
  if (expect) EXPECTATION.write(out, expect);
  if (many) out.uint(many.length);
}

/** A statement as read from bytes. */
export interface DecodedStatement {
  readonly sql: string;
  readonly params: Params<BoundValue | Ref> | undefined;
  readonly many: readonly (Params<BoundValue | Ref> | undefined)[] | undefined;
  readonly expect: Expectation | undefined;
  /** It is an operation of a module, whose name stands for the text. */
  readonly call: true | undefined;
}

/** An operation as read from bytes; `execute` is read by the state machine itself, without intermediate objects. */
export type DecodedOperation =
  | {
      readonly op: 'execute';
      readonly sql: string;
      readonly params: Params<BoundValue | Ref> | undefined;
      readonly slow: boolean;
    }
  | {
      readonly op: 'txn';
      readonly statements: readonly DecodedStatement[];
      readonly guard: Guard | undefined;
      readonly slow: boolean;
    }
  | {
      readonly op: 'call';
      readonly code: number;
      readonly params: Params<BoundValue | Ref> | undefined;
    }
  | Exclude<Operation, { op: 'execute' | 'txn' | 'call' }>;

/** Reads one operation up to the end of `input`, below `textAbove` in its entry. Throws `BAD_REQUEST` when malformed. */
export function readOperation(
  input: ByteReader,
  textAbove: string | null = null,
): DecodedOperation {
  const operation = readBody(input, input.u8(), textAbove);
  input.finish();
  return operation;
}

function readBody(input: ByteReader, code: number, textAbove: string | null): DecodedOperation {
  if (code >= FIRST_MODULE_CODE) return { op: 'call', code, params: readParams(input) };
  const op = NAMES.get(code);
  switch (op) {
    case undefined:
      throw malformed(`operation ${code}`);
    case 'execute': {
      const flags = input.u8();
      const sql = flags & FLAG_TEXT_ABOVE ? textAbove : input.text(SQL_TEXT);
      // On its own it has no text above it, and nobody may point at the text of somebody else.
      if (sql === null) throw malformed('a text that stands elsewhere');
      return { op: 'execute', slow: (flags & FLAG_SLOW) !== 0, sql, params: readParams(input) };
    }
    case 'txn':
      return readTransaction(input);
    case 'batch': {
      const { sql, slow = false, atomic = false } = LAYOUTS.batch.read(input);
      return { op, slow, atomic, sql };
    }
    default:
      return { op, ...LAYOUTS[op].read(input) } as DecodedOperation;
  }
}

/** Reads a transaction behind its code; `read` reads each statement. */
export function readTransaction(
  input: ByteReader,
  read: typeof readStatement = readStatement,
): DecodedOperation & { readonly op: 'txn' } {
  const { slow = false, guard } = LAYOUTS.txn.read(input);
  return { op: 'txn', slow, guard, statements: readCounted(input, () => read(input)) };
}

/** Reads a statement of a transaction; `readList` reads each of many lists of parameters. */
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

/** Reads the guard of a transaction behind its flags. */
export function readGuard(input: ByteReader, flags: number): Guard | undefined {
  return flags & FLAG_GUARD ? GUARD.read(input) : undefined;
}

/** Whether the operation encoded at `at` is one of a module, or a transaction with some. */
export function hasCalls(bytes: Uint8Array, at: number): boolean {
  const op = bytes[at]!;
  return op >= FIRST_MODULE_CODE || (op === Op.txn && (bytes[at + 1]! & FLAG_CALLS) !== 0);
}

/** Whether a transaction with these flags is a request of an import. */
export function isImport(flags: number): boolean {
  return (~flags & (FLAG_IMPORT | FLAG_CALLS)) === 0;
}

/** Whether the operation encoded at `at` is marked `slow`. */
export function operationIsSlow(bytes: Uint8Array, at: number = 0): boolean {
  const op = bytes[at];
  if (op === Op.migrate) return true;
  return (
    (op === Op.execute || op === Op.txn || op === Op.batch) && (bytes[at + 1]! & FLAG_SLOW) !== 0
  );
}

/** Bytes of one operation on its own. */
export function decodeOperation(bytes: Uint8Array): DecodedOperation {
  return readOperation(new ByteReader(bytes));
}
