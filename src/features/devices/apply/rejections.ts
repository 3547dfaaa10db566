/** The column `rejection` of `quorlite_uploads`: an encoded outcome, whose error may lack its message. */
import { damagedTable } from '../../../state-machine/database/errors.ts';
import { engineMessage } from '../../../state-machine/wording.ts';
import { QuorliteError } from '../../../util/error.ts';
import { decodeOutcome, encodeOutcome } from '../../../wire/result.ts';
import * as Since from '../../../wire/since.ts';
import { UPLOADS_TABLE } from '../../../wire/upload.ts';

const ERASED = 'its message has been erased';
const SKIPPED = 'another copy of this device has discarded the write, or a restore has removed it';

/** The value to store for a write whose outcome is `rejection`. */
export function storedRejection(rejection: Uint8Array, level: number): Uint8Array {
  if (level < Since.wordingFreeState) return rejection;
  const error = errorOf(rejection);
  return withMessage(error, engineMessage(error));
}

/** The value to store for writes that the device has skipped. */
export function skippedRejection(level: number): Uint8Array {
  const error = new QuorliteError('ABORTED', SKIPPED, { outcome: 'not-applied' });
  return storedRejection(encodeOutcome({ ok: false, index: 0, error }), level);
}

export function erasedRejection(stored: Uint8Array, level: number): Uint8Array {
  return withMessage(errorOf(stored), level < Since.wordingFreeState ? ERASED : '');
}

export function isErasedRejection(stored: Uint8Array, level: number): boolean {
  const { message } = errorOf(stored);
  return message === ERASED || (message === '' && level >= Since.wordingFreeState);
}

/** The outcome of a rejected write that is sent again. */
export function repeatedRejection(stored: Uint8Array, level: number): Uint8Array {
  if (level < Since.wordingFreeState) return stored;
  const error = errorOf(stored);
  if (error.message !== '') return stored;
  const reason = error.sqliteCode ?? error.code;
  const message = `an earlier upload rejected this write with ${reason}; its message is no longer available`;
  return withMessage(error, error.code === 'ABORTED' ? SKIPPED : message);
}

function errorOf(rejection: Uint8Array): QuorliteError {
  const decoded = rejection instanceof Uint8Array ? decodeOutcome(rejection) : null;
  if (decoded?.ok !== false) throw damagedTable(UPLOADS_TABLE);
  return decoded.error;
}

/** Drops the hint. */
function withMessage(error: QuorliteError, message: string): Uint8Array {
  const { code, outcome, retryable, sqliteCode, statement, offset } = error;
  const details = { outcome, retryable, sqliteCode, statement, offset };
  return encodeOutcome({ ok: false, index: 0, error: new QuorliteError(code, message, details) });
}
