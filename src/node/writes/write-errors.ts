/** The errors of failed writes. Each states whether the write may have been applied, and never guesses (rule C2). */
import { type ErrorCode, type Outcome, QuorliteError } from '../../util/error.ts';
import type { CommandOutcome } from '../../wire/result.ts';

/** A failure that did not come from a log entry. */
export function failedOutcome(code: ErrorCode, message: string, outcome: Outcome): CommandOutcome {
  return { ok: false, index: 0, error: new QuorliteError(code, message, { outcome }) };
}

/** The error of a write that timed out. */
export function writeTimeout(
  leaderKnown: boolean,
  outcome: Outcome,
  slowLink: string = '',
): QuorliteError {
  if (slowLink !== '') return slowLinkTimeout('write', slowLink, outcome);
  return leaderKnown
    ? new QuorliteError('TIMEOUT', 'the write timed out', { outcome })
    : new QuorliteError('NO_QUORUM', 'no leader is known: a majority of nodes is not reachable', {
        outcome,
      });
}

export function slowLinkTimeout(
  call: 'read' | 'write',
  link: string,
  outcome: Outcome,
): QuorliteError {
  return new QuorliteError('TIMEOUT', `the ${call} timed out while data was moving over ${link}`, {
    outcome,
    hint: 'raise timeoutMs, or omit it: the default timeout does not expire during a transfer',
  });
}

export function tooLarge(bytes: number): QuorliteError {
  return new QuorliteError(
    'ENTRY_TOO_LARGE',
    `the operation has ${bytes} bytes, more than the maximum size of a log entry (cluster setting entryBytes); split it`,
    { hint: 'send it in smaller pieces, or raise the cluster setting entryBytes' },
  );
}

/** A leader rejected this attempt, but an earlier attempt may have taken effect. */
export function rejectedInDoubt({ code, message, hint }: QuorliteError): CommandOutcome {
  const error = new QuorliteError(code, message, { outcome: 'unknown', hint });
  return { ok: false, index: 0, error };
}

/** Whether a rejected write should be resent to the next leader. */
export function isLeaderChange({ code }: QuorliteError): boolean {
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
