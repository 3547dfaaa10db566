/** The errors of failed writes. Each states whether the write may have been applied, and never guesses (rule C2). */
import { type ErrorCode, type Outcome, QuorliteError } from '../../util/error.ts';
import { decodeCommand } from '../../wire/command.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { isOutOfOrder, outOfOrder } from '../../wire/write-order.ts';
import { commandBytes, type PendingWrite } from './pending-write.ts';

/** The refusals that leave an idempotency key without a record: its limits, and a paused database. */
const LEAVES_KEY_FREE: readonly ErrorCode[] = ['OVERLOADED', 'READ_ONLY'];

/** A failure that did not come from a log entry. */
export function failedOutcome(code: ErrorCode, message: string, outcome: Outcome): CommandOutcome {
  return { ok: false, index: 0, error: new QuorliteError(code, message, { outcome }) };
}

/** The error of a write that timed out. The steps of a read-only transaction get it too, so it does not speak of a write. */
export function writeTimeout(
  leaderKnown: boolean,
  outcome: Outcome,
  slowLink: string = '',
): QuorliteError {
  if (slowLink !== '') return slowLinkTimeout('request', slowLink, outcome);
  return leaderKnown
    ? new QuorliteError('TIMEOUT', 'the request timed out', { outcome })
    : new QuorliteError('NO_QUORUM', 'no leader is known: a majority of nodes is not reachable', {
        outcome,
      });
}

export function slowLinkTimeout(
  call: 'read' | 'request',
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

/**
 * The outcome of a write that this node has sent more than once. A refusal that the state machine does not retain says
 * nothing about the other attempts, which may have been applied or may still arrive.
 */
export function afterResend(write: PendingWrite, outcome: CommandOutcome): CommandOutcome {
  if (outcome.ok || outcome.error.outcome !== 'not-applied') return outcome;
  const { error } = outcome;
  if (isOutOfOrder(error)) return { ...outcome, error: outOfOrder('unknown') };
  // A client that has sent the write once would repeat it in a new session. `NodeSession` counts the attempts itself.
  if (error.code === 'SESSION_EXPIRED' && write.own === null)
    return { ...outcome, error: sessionLostInDoubt() };
  const isKeyFree =
    error.code === 'KEY_REFUSED' ||
    (LEAVES_KEY_FREE.includes(error.code) && decodeCommand(commandBytes(write)).key !== undefined);
  return isKeyFree ? { ...outcome, error: refusedInDoubt(error) } : outcome;
}

function refusedInDoubt({ code, message, hint }: QuorliteError): QuorliteError {
  const both = `another attempt of this write may have been applied, but this one was refused: ${message}`;
  return new QuorliteError(code, both, { outcome: 'unknown', hint });
}

export function sessionLostInDoubt(): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'the session expired while this write was being resent; an earlier attempt may have been applied',
    { outcome: 'unknown', hint: 'check whether it was applied before you send it again' },
  );
}

export function stoppedByOperator(): QuorliteError {
  return new QuorliteError('ABORTED', 'an operator stopped this write, and nothing was applied');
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
