/** Errors of reads that run in another thread. */
import { SqlError } from '../../../wasm/engine.ts';
import type { ThreadError } from '../../../wasm/reader-thread/protocol.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { readError as readWireError } from '../../wire/result.ts';
import type { ReadRequest } from '../contract.ts';
import { lost, ranTooLong, readError, tooLarge } from './read-errors.ts';

/** Converts a thread's error to a public one. Null if the owner cancelled the read. */
export function threadReadError(error: ThreadError, request: ReadRequest): QuorliteError | null {
  const { kind, code, codeName, message, offset, encoded } = error;
  if (encoded !== undefined) return readWireError(new ByteReader(encoded));
  if (kind === 'gone') return null;
  if (kind === 'too-large') return tooLarge(request);
  const failed = new SqlError(kind, code, codeName, message, { offset });
  if (kind === 'crash') return lost(failed);
  return readError(failed) as QuorliteError;
}

/**
 * The error of a read whose thread exited. `overtime` means that it was terminated at the deadline.
 */
export function threadLost(cause: Error, overtime: boolean): QuorliteError {
  if (cause instanceof QuorliteError) return cause;
  if (overtime) return ranTooLong('the statement ran too long: its deadline has passed');
  return new QuorliteError(
    'SNAPSHOT_TOO_OLD',
    'the thread running this read exited; retry the read',
    {
      cause,
    },
  );
}
