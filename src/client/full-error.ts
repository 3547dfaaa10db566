/**
 * Errors as callers get them: with what SQLite's code tells, which neither the client protocol nor the first release carries. It
 * is loaded with the first error that lacks it; when it does not come, the error is told as it is.
 */

import { mapErrors } from '../wire/constraint-notes.ts';
import { lacksReading, type QuorliteError, withReading } from '../wire/error.ts';
import type { CommandOutcome } from '../wire/result.ts';
import { latePart } from './at-hand.ts';

type Reader = (error: QuorliteError) => QuorliteError;

/** What adds to errors; what does nothing when it cannot be loaded. */
async function loadReader(): Promise<Reader> {
  const reading = await latePart('reading', () => import('../wire/sqlite-reading.ts')).catch(
    () => null,
  );
  return (error) => (reading === null ? error : withReading(error, reading.readSqlite));
}

/** The error with all that is known. */
export async function fullError(error: QuorliteError): Promise<QuorliteError> {
  return lacksReading(error) ? (await loadReader())(error) : error;
}

/** Tells the error with all that is known, at once where that is possible. */
export function tellError(error: QuorliteError, tell: (error: QuorliteError) => void): void {
  if (lacksReading(error)) void fullError(error).then(tell);
  else tell(error);
}

/** The same for an outcome, which may hold errors of single statements. */
export function tellOutcome(
  outcome: CommandOutcome,
  tell: (outcome: CommandOutcome) => void,
): void {
  let isFull = true;
  mapErrors(outcome, (error) => {
    isFull &&= !lacksReading(error);
    return error;
  });
  if (isFull) tell(outcome);
  else void loadReader().then((read) => tell(mapErrors(outcome, read)));
}
