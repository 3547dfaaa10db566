/** Parameters and errors of reads that run in another thread. */
import { SqlError } from '../../../wasm/engine.ts';
import type { ThreadError } from '../../../wasm/reader-thread/protocol.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { readError as readWireError } from '../../wire/result.ts';
import type { BoundValue, Params } from '../../wire/value.ts';
import type { ReadRequest } from '../contract.ts';
import { bindValues, type ParamShape } from '../database/params.ts';
import { lost, ranTooLong, readError, tooLarge } from './read-errors.ts';

/** The values of a statement's parameters by number. Throws `BAD_REQUEST`. */
export function valuesOf(shape: ParamShape, params: Params<BoundValue> | undefined): BoundValue[] {
  const values = new Array<BoundValue>(shape.count).fill(null);
  const bind = (index: number, value: BoundValue): void => {
    values[index - 1] = value instanceof Uint8Array ? ownBytes(value) : value;
  };
  bindValues({ bind }, shape, params);
  return values;
}

/** Copies a view, because posting it would clone its whole buffer. */
function ownBytes(bytes: Uint8Array): Uint8Array {
  return bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice();
}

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
