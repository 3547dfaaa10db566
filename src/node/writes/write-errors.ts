/** What a write that did not go through is told, and whether it may have been applied: never a guess (rule C2). */
import { type ErrorCode, type Outcome, QuorliteError } from '../../wire/error.ts';
import type { CommandOutcome } from '../../wire/result.ts';

/** An outcome that no entry gave. */
export function notDone(code: ErrorCode, message: string, outcome: Outcome): CommandOutcome {
  return { ok: false, index: 0, error: new QuorliteError(code, message, { outcome }) };
}

/** The deadline passed. */
export function noAnswer(leaderKnown: boolean, outcome: Outcome): QuorliteError {
  return leaderKnown
    ? new QuorliteError('TIMEOUT', 'the write timed out', { outcome })
    : new QuorliteError('NO_QUORUM', 'no leader is known: a majority of nodes is not reachable', {
        outcome,
      });
}

/** The operation does not fit. */
export function tooLarge(bytes: number): QuorliteError {
  return new QuorliteError(
    'ENTRY_TOO_LARGE',
    `the operation has ${bytes} bytes, more than the maximum size of a log entry (cluster setting entryBytes); split it`,
    { hint: 'send it in smaller pieces, or raise the cluster setting entryBytes' },
  );
}

/** A leader refused a write that an earlier leader may have done: its refusal is about this attempt only. */
export function refusedInDoubt({ code, message, hint }: QuorliteError): CommandOutcome {
  const error = new QuorliteError(code, message, { outcome: 'unknown', hint });
  return { ok: false, index: 0, error };
}

/** Whether a refusal is about who leads: the next leader will do it. */
export function isPassing({ code }: QuorliteError): boolean {
  switch (code) {
    case 'NOT_LEADER':
    case 'LEADER_CHANGED':
    case 'SHUTTING_DOWN':
    case 'STORAGE_FAILED':
      return true;
    default:
      return false;
  }
}
