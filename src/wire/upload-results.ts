/** Encodes the stored results of uploaded writes. */
import { QuorliteError } from '../util/error.ts';
import { malformed } from './bytes.ts';
import { encodeOutcome, type OperationResult } from './result.ts';

/** The encoded outcome of an applied write whose result is gone. */
export function resultNotKept(): Uint8Array {
  const error = new QuorliteError(
    'RESULT_NOT_KEPT',
    'the write was applied, but its result is no longer available',
    { outcome: 'applied' },
  );
  return encodeOutcome({ ok: false, index: 0, error });
}

/** The blob in the result of an upload. */
export function resultBlob(result: OperationResult): Uint8Array {
  const blob = result.type === 'statement' ? result.result.rows?.[0]?.[0] : null;
  if (blob instanceof Uint8Array) return blob;
  throw malformed('the result of an upload');
}
