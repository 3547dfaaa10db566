/** The errors of a database whose SQL waits until its indexes are checked (`steps/engine-change`). */
import { QuorliteError } from '../util/error.ts';

const MESSAGE = "the database's indexes are being checked, and nothing was applied";

export function indexCheckError(): QuorliteError {
  return new QuorliteError('NOT_READY', MESSAGE, { hint: 'try again later' });
}

export function isIndexCheckError(error: unknown): boolean {
  return error instanceof QuorliteError && error.message.startsWith(MESSAGE);
}
