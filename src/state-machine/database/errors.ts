/**
 * Errors that arise while an entry is applied, and the conversion of engine errors to public ones.
 */
import { isDamage, SqlError } from '../../../wasm/engine.ts';
import { amendError, type ErrorCode, QuorliteError } from '../../util/error.ts';

/** Maximum length of a stored message. SQLite quotes the offending SQL, which may be long. */
const MESSAGE_UNITS = 1000;
const PRIMARY_MASK = 0xff;
const SQLITE_READONLY = 8;
const SQLITE_TOOBIG = 18;
const SQLITE_CONSTRAINT = 19;

/** A failure that must not become a result, so the node stops (rule C7). */
export class CannotApply extends Error {
  override readonly name = 'CannotApply';
}

/** The attempt is abandoned. A fresh run applies the entry from the start, in a thread if there is one. */
export abstract class RestartRequired extends Error {}

/** The entry would block the event loop for too long, and a thread is available. */
export class ApplyThreadRequired extends RestartRequired {
  override readonly name = 'ApplyThreadRequired';
}

/** The entry needs a new instance, on which fuel and damage have the same effect on every replica. */
export class FreshRunRequired extends RestartRequired {
  override readonly name = 'FreshRunRequired';
}

/**
 * One statement of a command rolled back the transaction. After a redo, the command runs without
 * it.
 */
export class PartFailed extends Error {
  override readonly name = 'PartFailed';
  readonly part: number;
  readonly error: QuorliteError;

  constructor(part: number, error: QuorliteError) {
    super(error.message);
    this.part = part;
    this.error = error;
  }
}

/**
 * Whether a step or memory limit was reached. Only a canonical attempt may report that as a result.
 */
export function isLimit(error: unknown): boolean {
  return error instanceof SqlError && (error.kind === 'steps' || error.kind === 'memory');
}

export function isCrash(error: unknown): boolean {
  return error instanceof SqlError && error.kind === 'crash';
}

/**
 * Converts a statement's error to a public one. `statement` is its position in a transaction or
 * batch, and `from` its offset there. Rethrows crashes and unexpected errors.
 */
export function publicError(error: unknown, statement?: number, from: number = 0): QuorliteError {
  if (error instanceof PartFailed) return error.error;
  if (error instanceof QuorliteError) {
    if (statement === undefined || error.statement !== undefined) return error;
    const offset = error.offset === undefined ? undefined : error.offset + from;
    return amendError(error, { offset, statement });
  }
  if (!(error instanceof SqlError) || error.kind === 'crash') throw error;
  return new QuorliteError(codeOf(error), messageOf(error), {
    sqliteCode: error.codeName,
    statement,
    offset: error.offset < 0 ? undefined : error.offset + from,
    hint: hintOf(error),
  });
}

/**
 * The result of a statement whose instance ended with an error that `isDamage`, which includes reaching the floor of SQLite's
 * stack. The wording of a trap depends on the runtime.
 */
export function damageError(
  { code, codeName, cause }: SqlError,
  statement?: number,
): QuorliteError {
  if (cause instanceof SqlError && cause.kind === 'not-allowed')
    return publicError(cause, statement);
  const message = isDamage(cause) ? cause.message : 'the SQL engine failed on the stored data';
  return publicError(new SqlError('sql', code, codeName, message), statement);
}

/** One of Quorlite's own tables has a row that Quorlite cannot have written. */
export function damagedTable(table: string): QuorliteError {
  const message = `database disk image is malformed: the table ${table} has an invalid row`;
  return new QuorliteError('SQL_ERROR', message, { sqliteCode: 'SQLITE_CORRUPT' });
}

function codeOf(error: SqlError): ErrorCode {
  switch (error.kind) {
    case 'not-allowed':
      return 'SQL_NOT_ALLOWED';
    case 'steps':
    case 'timeout':
      return 'SQL_TIMEOUT';
    case 'memory':
    case 'full':
      return 'TRANSACTION_TOO_LARGE';
    default:
      break;
  }
  const primary = error.code & PRIMARY_MASK;
  if (primary === SQLITE_CONSTRAINT) return 'SQL_CONSTRAINT';
  if (primary === SQLITE_READONLY) return 'SQL_READ_ONLY';
  return 'SQL_ERROR';
}

function messageOf(error: SqlError): string {
  if (error.kind === 'full') return 'the database has reached its largest size';
  return error.message.length > MESSAGE_UNITS
    ? `${error.message.slice(0, MESSAGE_UNITS)}…`
    : error.message;
}

function hintOf(error: SqlError): string | undefined {
  switch (error.kind) {
    case 'steps':
      return 'send it in smaller pieces, or with `slow: true` if it may hold the cluster up';
    case 'memory':
      return 'send it in smaller pieces, or raise the cluster settings softMemoryBytes and hardMemoryBytes';
    case 'full':
      return 'delete rows and send VACUUM, or raise the cluster setting maxPageCount';
    default:
      if ((error.code & PRIMARY_MASK) === SQLITE_TOOBIG) {
        return 'the cluster settings valueBytes and sqlBytes bound values and statements';
      }
      return error.message.startsWith('LIKE or GLOB')
        ? 'the cluster setting patternBytes bounds patterns'
        : undefined;
  }
}
