/**
 * Converts SQLite's result codes to `SqlError`s, and classifies them: step, memory or time limit,
 * refusal, or crash.
 */
import { codeName } from '../../src/util/sqlite-codes.ts';
import { interruptedError, SqlError, type SqlErrorKind } from '../engine.ts';
import { pragmaRefusal } from './authorizer.ts';
import { SQLITE } from './codes.ts';
import { TOO_DEEP, WORD } from './control.ts';
import type { Instance } from './instance.ts';
import type { GroupedSql } from './long-chains.ts';
import { unitsOfBytes } from './text.ts';

/** After these codes the instance cannot be trusted. */
const FATAL: ReadonlySet<number> = new Set([SQLITE.INTERNAL, SQLITE.IOERR, SQLITE.MISUSE]);

/** SQLite's message for `SQLITE_CORRUPT`. */
export const MALFORMED = 'database disk image is malformed';

/** SQL cannot raise an error outside a trigger, so a rewritten statement passes this message as an invalid JSON path. */
export const EQUAL_ROWS =
  'LIMIT selects only some of several equal rows, so the statement was not applied: add a unique column to the view';

/** Follows the name of a function of `counters.ts`. In a write, it is replicated state. */
export const UNKNOWN_COUNTER =
  "would return a value from an earlier call, which is not known, so the statement was not applied: use the write's lastInsertRowid, rowsAffected or RETURNING, or send both statements in one txn, or after begin()";

export interface ErrorContext {
  /** The message of a refusal by the authorizer or the SQL checks, if any. */
  readonly refusal: string | null;
  /** What an interrupt means on this connection. */
  readonly interrupt: 'steps' | 'timeout';
  /** The statement's text and the UTF-16 offset where it begins, for the error's offset. */
  readonly sql: string;
  readonly from: number;
  /** Whether the statement was being compiled. */
  readonly compiling?: boolean | undefined;
  /** Set if SQLite compiled this in place of the statement. */
  readonly grouped?: GroupedSql | undefined;
  /** Whether the statement may fail with `EQUAL_ROWS`. */
  readonly checksCount?: boolean | undefined;
}

/** Reads the error that a call on `db` has just reported. A fatal error crashes the instance. */
export function readError(
  instance: Instance,
  db: number,
  rc: number,
  context: ErrorContext,
): SqlError {
  const extended = instance.x.sqlite3_extended_errcode(db);
  const code = (extended & 0xff) === (rc & 0xff) ? extended : rc;
  const text = instance.text(instance.x.sqlite3_errmsg(db)) ?? codeName(code);
  const refusal = context.refusal ?? refusalByDepth(instance) ?? refusalBySqlite(code, text);
  const kind = kindOf(instance, code, refusal, context.interrupt);
  const bytes = instance.x.sqlite3_error_offset(db);
  const offset = bytes < 0 ? -1 : offsetOf(bytes, context);
  if (kind === 'crash') {
    return instance.crash(new SqlError('crash', code, codeName(code), text, { offset }));
  }
  if ((code & 0xff) === SQLITE.CORRUPT) instance.hasMetDamage = true;
  if (kind === 'not-allowed') {
    return new SqlError(kind, SQLITE.AUTH, 'SQLITE_AUTH', refusal ?? text, { offset });
  }
  const isEqualRows = context.checksCount && text === `bad JSON path: '${EQUAL_ROWS}'`;
  const message = isEqualRows ? EQUAL_ROWS : messageOf(kind, text, context.compiling === true);
  return new SqlError(kind, code, codeName(code), message, { offset });
}

function offsetOf(bytes: number, { sql, from, grouped }: ErrorContext): number {
  if (grouped === undefined) return from + unitsOfBytes(sql, from, bytes);
  return from + grouped.originalOffset(unitsOfBytes(grouped.sql, 0, bytes));
}

/** Reads and clears the depth refusal of the authorizer's trampoline. */
function refusalByDepth(instance: Instance): string | null {
  if (instance.word(WORD.tooDeep) === 0) return null;
  instance.setWord(WORD.tooDeep, 0);
  return TOO_DEEP;
}

/**
 * Rewords the refusals that SQLite makes before it calls the authorizer. Null for any other
 * message.
 */
function refusalBySqlite(code: number, text: string): string | null {
  // The authorizer records every other refusal; see `isEncodingProbe`.
  if (code === SQLITE.AUTH && text === 'not authorized') return pragmaRefusal('encoding');
  if (/^\w+\(\) (.*)$/.exec(text)?.[1] === UNKNOWN_COUNTER) return text;
  const table = /^table (sqlite_\w+) may not be modified$/.exec(text)?.[1];
  if (table !== undefined) {
    return `writing to ${table} is not allowed: tables that begin with sqlite_ belong to SQLite`;
  }
  if (!/^no such function: load_extension$/i.test(text)) return null;
  return 'load_extension() is not allowed: the engine is equal on all nodes and cannot be extended';
}

function kindOf(
  instance: Instance,
  code: number,
  refusal: string | null,
  interrupt: 'steps' | 'timeout',
): SqlErrorKind {
  if (refusal !== null) return 'not-allowed';
  const primary = code & 0xff;
  if (instance.word(WORD.interrupted) !== 0) return interrupt;
  if (primary === SQLITE.NOMEM || code === SQLITE.IOERR_NOMEM) {
    const failed = instance.word(WORD.heapFailed) !== 0;
    return failed && instance.word(WORD.heapRefused) === 0 ? 'crash' : 'memory';
  }
  if (primary === SQLITE.FULL) return instance.hasPageBudget ? 'memory' : 'full';
  if (code === SQLITE.CORRUPT_VTAB || code === SQLITE.CORRUPT_SEQUENCE) return 'sql';
  if (primary === SQLITE.CORRUPT && instance.doubtsSchema) return 'sql';
  // A write may have stopped halfway. A read has changed nothing, and other reads share its instance.
  if (primary === SQLITE.CORRUPT || primary === SQLITE.NOTADB)
    return interrupt === 'steps' ? 'crash' : 'sql';
  return FATAL.has(primary) ? 'crash' : 'sql';
}

function messageOf(kind: SqlErrorKind, text: string, compiling: boolean): string {
  if (compiling && (kind === 'steps' || kind === 'timeout')) {
    return 'the statement takes too long to compile: join fewer tables or use fewer conditions';
  }
  if (compiling && kind === 'memory') {
    return 'the statement is too large: compiling it needs more memory than its limit allows; send it as several statements, or its values as parameters';
  }
  switch (kind) {
    case 'steps':
    case 'timeout':
      return interruptedError(kind).message;
    case 'memory':
      return 'the statement needs more memory than its limit allows';
    default:
      // SQLite spells a PRAGMA table's name as the connection's first statement did, so normalize
      // it.
      return compiling ? text.replace(/\bpragma_\w+/gi, (name) => name.toLowerCase()) : text;
  }
}

/** An error for a statement that was refused before SQLite saw it. */
export function refusedError(refusal: string): SqlError {
  return new SqlError('not-allowed', SQLITE.AUTH, 'SQLITE_AUTH', refusal);
}

/** An ordinary error found by the host itself. */
export function plainError(code: number, message: string, offset = -1): SqlError {
  return new SqlError('sql', code, codeName(code), message, { offset });
}

/** Thrown by an extension to fail the statement. In a write, the message is replicated state. */
export class SqlFailure extends Error {
  readonly code: number;

  constructor(message: string, code: number = SQLITE.ERROR) {
    super(message);
    this.code = code;
  }
}
