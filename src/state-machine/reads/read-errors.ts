/** Errors of reads that exceed their time, result size or memory limits (`config/limits.ts`). */
import { isDamage, SqlError } from '../../../wasm/engine.ts';
import { QuorliteError } from '../../util/error.ts';
import { damageError, publicError } from '../database/errors.ts';

/** Converts a read's error to a public one. A crash is returned unchanged. */
export function readError(error: unknown): unknown {
  if (error instanceof QuorliteError) return error;
  if (!(error instanceof SqlError) || error.kind === 'crash') return error;
  if (error.kind === 'memory') {
    // The limit was reached while compiling, so the hint about sorting does not apply.
    if (/too large/.test(error.message)) {
      return new QuorliteError('RESULT_TOO_LARGE', error.message);
    }
    return new QuorliteError('RESULT_TOO_LARGE', 'this read exceeds the memory limit for reads', {
      hint: 'sort or group fewer rows, or raise limits.maxReadMemoryBytes of the node',
    });
  }
  return error.kind === 'timeout' ? ranTooLong(error.message) : publicError(error);
}

export function ranTooLong(message: string): QuorliteError {
  return new QuorliteError('SQL_TIMEOUT', message, {
    sqliteCode: 'SQLITE_INTERRUPT',
    sqliteErrno: 9,
    hint: 'make the query cheaper (an index, WHERE, LIMIT), or raise timeoutMs of the call, readMs of the database, or limits.readDeadlineMs and limits.readerThreads of the node',
  });
}

/** The damaged page or the storage error that caused a crash, or null. After a storage error the node stops. */
function storageFailure(error: unknown): QuorliteError | null {
  if (isDamage(error)) return damageError(error);
  const cause = error instanceof SqlError ? error.cause : null;
  return cause instanceof QuorliteError ? cause : null;
}

export function crashedTwice(error: unknown): QuorliteError {
  const failure = storageFailure(error);
  if (failure !== null) return failure;
  return new QuorliteError('RESULT_TOO_LARGE', 'this read crashed the SQL engine twice', {
    hint: 'it probably needs more memory than is available',
    cause: error,
  });
}

export function tooLarge({
  maxRows,
  maxBytes,
}: {
  maxRows: number;
  maxBytes: number;
}): QuorliteError {
  const limits = [`${maxRows} rows`, `${maxBytes} bytes`];
  return new QuorliteError(
    'RESULT_TOO_LARGE',
    `the result has more than ${limits.filter((limit) => !limit.startsWith('Infinity')).join(' or ')}`,
    {
      hint: 'use LIMIT, stream the rows, or raise limits.maxReadRows and limits.maxReadBytes of the node',
    },
  );
}

/** The error of a read whose instance crashed. */
export function lost(error: unknown): QuorliteError {
  const failure = storageFailure(error);
  if (failure !== null) return failure;
  return new QuorliteError(
    'SNAPSHOT_TOO_OLD',
    'the SQL engine running this read stopped; retry the read',
    {
      cause: error,
    },
  );
}
