/**
 * Which error a read gets that takes too long, returns too much or needs too much memory; `config/limits.ts` has the
 * numbers.
 */
import { SqlError } from '../../../wasm/engine.ts';
import { QuorliteError } from '../../wire/error.ts';
import { publicError } from '../database/errors.ts';

/** A read's error in public terms; a crash is thrown on. */
export function readError(error: unknown): unknown {
  if (error instanceof QuorliteError) return error;
  if (!(error instanceof SqlError) || error.kind === 'crash') return error;
  if (error.kind === 'memory') {
    // The engine stopped before it ran: nothing was sorted or grouped.
    if (/too large/.test(error.message)) {
      return new QuorliteError('RESULT_TOO_LARGE', error.message);
    }
    return new QuorliteError('RESULT_TOO_LARGE', 'this read exceeds the memory limit for reads', {
      hint: 'sort or group fewer rows, or raise limits.maxReadMemoryBytes of the node',
    });
  }
  return error.kind === 'timeout' ? ranTooLong(error.message) : publicError(error);
}

/** The error of a read that had as much time as it may have. */
export function ranTooLong(message: string): QuorliteError {
  return new QuorliteError('SQL_TIMEOUT', message, {
    sqliteCode: 'SQLITE_INTERRUPT',
    sqliteErrno: 9,
    hint: 'make the query cheaper (an index, WHERE, LIMIT), or raise timeoutMs of the call, or limits.readDeadlineMs and limits.readerThreads of the node',
  });
}

/** Storage that failed under a read, as the store told it, or null: the node is about to stop. */
export function storageFailure(error: unknown): QuorliteError | null {
  const cause = error instanceof SqlError ? error.cause : null;
  return cause instanceof QuorliteError ? cause : null;
}

/** The error of a read that ended the engine, and did so again. */
export function endedTwice(error: unknown): QuorliteError {
  const failure = storageFailure(error);
  if (failure !== null) return failure;
  return new QuorliteError('RESULT_TOO_LARGE', 'this read crashed the SQL engine twice', {
    hint: 'it probably needs more memory than is available',
    cause: error,
  });
}

/** The error for a result beyond its bounds. */
export function tooLarge({
  maxRows,
  maxBytes,
}: {
  maxRows: number;
  maxBytes: number;
}): QuorliteError {
  return new QuorliteError(
    'RESULT_TOO_LARGE',
    `the result has more than ${maxRows} rows or ${maxBytes} bytes`,
    {
      hint: 'use LIMIT, stream the rows, or raise limits.maxReadRows and limits.maxReadBytes of the node',
    },
  );
}

/** The error of a read whose instance ended. */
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
