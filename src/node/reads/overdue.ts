/** The end of reads that take longer than they may: it is the statement that took too long, so none is a `TIMEOUT`. */
import { ranTooLong } from '../../state-machine/reads/read-errors.ts';
import type { QuorliteError } from '../../wire/error.ts';

/** The error of a read that runs when the request's own time is over. */
export function overdue(): QuorliteError {
  return ranTooLong('the statement did not finish within the timeoutMs of its request');
}
