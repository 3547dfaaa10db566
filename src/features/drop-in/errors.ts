/** Converts the cluster's errors to SQLite's, and words the refusals of what cannot be replicated. */

import { type ErrorCode, QuorliteError } from '../../util/error.ts';
import { isSqliteCode } from '../../util/sqlite-codes.ts';
import { SqliteFailure } from './engine/errors.ts';

type CodeName = `SQLITE_${string}`;

/** SQLite's nearest equivalents of the errors that do not come from SQLite. */
const EQUIVALENTS: { readonly [code in ErrorCode]?: CodeName } = {
  CONFLICT: 'SQLITE_BUSY_SNAPSHOT',
  LOCK_LOST: 'SQLITE_IOERR',
  SNAPSHOT_TOO_OLD: 'SQLITE_ABORT',
  SQL_NOT_ALLOWED: 'SQLITE_AUTH',
  SQL_READ_ONLY: 'SQLITE_READONLY',
  FORBIDDEN: 'SQLITE_AUTH',
  UNAUTHENTICATED: 'SQLITE_AUTH',
  SQL_TIMEOUT: 'SQLITE_INTERRUPT',
  ENTRY_TOO_LARGE: 'SQLITE_TOOBIG',
  RESULT_TOO_LARGE: 'SQLITE_TOOBIG',
  TRANSACTION_TOO_LARGE: 'SQLITE_FULL',
  NOT_FOUND: 'SQLITE_CANTOPEN',
  MOVED: 'SQLITE_CANTOPEN',
  CONFIG_INVALID: 'SQLITE_CANTOPEN',
};

/** V8's errors when it cannot reserve the gigabytes of address space that each WebAssembly memory takes. */
const NO_ADDRESS_SPACE = /Cannot allocate Wasm memory|WebAssembly\.Memory\(\): could not allocate/;
export const ADDRESS_SPACE_HINT =
  'if the address space is limited, raise ulimit -v, or start Node.js with --disable-wasm-trap-handler';

export function isClusterError(error: unknown): error is QuorliteError {
  return (error as Error | null)?.name === 'QuorliteError';
}

export function isDamagedFile(error: unknown): error is QuorliteError {
  return (
    isClusterError(error) && isSqliteCode(error.sqliteCode, ['SQLITE_CORRUPT', 'SQLITE_NOTADB'])
  );
}

/** Other errors are returned unchanged. */
export function asFailure(error: unknown): unknown {
  if (!isClusterError(error)) return error;
  const { code, sqliteCode, outcome, retryable, message } = error;
  const hint = NO_ADDRESS_SPACE.test(message) ? ADDRESS_SPACE_HINT : error.hint;
  const details = { outcome, cause: error };
  // Libraries repeat a statement after SQLITE_BUSY, so a write that may have been applied must never get it.
  if (outcome !== 'not-applied') {
    const state = outcome === 'applied' ? 'was applied' : 'may or may not have been applied';
    return new SqliteFailure('SQLITE_IOERR', `${message}; the write ${state}`, details);
  }
  const name = (sqliteCode as CodeName | undefined) ?? EQUIVALENTS[code];
  const state = message.includes('nothing was applied') ? '' : '; nothing was applied';
  const text = `${message}${state}${hint ? ` (${hint})` : ''}`;
  return new SqliteFailure(name ?? (retryable ? 'SQLITE_BUSY' : 'SQLITE_IOERR'), text, details);
}

/** For a connection that commits statements, and could do it if it committed pages. */
export function needsPages(what: string, alternative: string): SqliteFailure {
  return notReplicable(what, `${alternative}, or use a token with the pages right`);
}

export function notReplicable(what: string, alternative: string): SqliteFailure {
  const message = `${what} cannot be replicated, so nothing was applied: ${alternative}`;
  return new SqliteFailure('SQLITE_AUTH', message, { outcome: 'not-applied' });
}

export function rolledBackInCallback(): SqliteFailure {
  const message =
    'an earlier write of this callback has rolled back the transaction, so nothing was applied: let its error end the statement';
  return new SqliteFailure('SQLITE_ABORT_ROLLBACK', message, { outcome: 'not-applied' });
}

/** For an exclusive lock that the application has asked for. */
export function lockLost(isKept: boolean): QuorliteError {
  const remedy = isKept ? 'close the connection' : 'roll the transaction back';
  const message = 'the exclusive lock was lost, or the cluster did not confirm it in time';
  return new QuorliteError('LOCK_LOST', message, {
    outcome: 'not-applied',
    hint: `stop the work that it guards, because another program may get it, and ${remedy}`,
  });
}

/** The same loss as an uncaught exception, which needs its remedy in the message. */
export function idleLockLost(database: string): QuorliteError {
  const message = `the exclusive lock of the database ${database} was lost, or the cluster did not confirm it in time; its uncommitted writes will not be applied. Another program may get the lock, so stop the work that it guards, and restart the program`;
  return new QuorliteError('LOCK_LOST', message, { outcome: 'not-applied' });
}

export function cannotKeepLock(): QuorliteError {
  const message = 'locking_mode = EXCLUSIVE needs an exclusive lock, which this token cannot take';
  return new QuorliteError('FORBIDDEN', message, {
    outcome: 'not-applied',
    hint: 'use a token with the right write for all tables, or set PRAGMA locking_mode = NORMAL',
  });
}

/** For the loss of an exclusive lock that the driver has taken by itself, to repeat a long transaction. */
export function lockExpired({ message, outcome }: QuorliteError): QuorliteError {
  return new QuorliteError('CONFLICT', message.replace('exclusive', 'write'), {
    outcome,
    hint: 'use shorter transactions, or raise the limit transactionMs of the database',
  });
}

/** SQLite's own error for a writer that has to give way. */
export function databaseLocked(code: CodeName = 'SQLITE_BUSY'): SqliteFailure {
  return new SqliteFailure(code, 'database is locked', { outcome: 'not-applied' });
}
