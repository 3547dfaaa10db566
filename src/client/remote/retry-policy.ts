/**
 * The retry and outcome policy of all remote clients (C2, C3): which errors are retried, on which node, for how long, and which
 * outcome the caller gets.
 */
import {
  amendError,
  type ErrorCode,
  type Outcome,
  QuorliteError,
  withParsedDetails,
} from '../../util/error.ts';
import { parseSqliteError } from '../../util/sqlite-error-details.ts';
import { isOutOfOrder } from '../../wire/write-order.ts';
import { LocalError } from '../local-error.ts';

/** A call that times out after one of these errors, or a transient one, reports its code. */
const KEPT_AT_TIMEOUT: readonly ErrorCode[] = ['OVERLOADED', 'RATE_LIMITED', 'CLUSTER_MISMATCH'];

/** The node's timeout is this much shorter than the caller's, so that the node's more precise error arrives first. */
const MARGIN_MS = 250;

export interface RetryState {
  /** A write that the cluster deduplicates, or that is harmless to repeat. */
  readonly isWrite: boolean;
  /** Whether a call other than a write may be sent twice. */
  readonly repeatable: boolean;
  /** Whether `NOT_READY` is retried. */
  readonly patient: boolean;
  /** Whether a write has a sequence number in a session. */
  readonly keyed?: boolean;
  /** Whether an earlier attempt of a write may have been applied. `judge` sets it. */
  inDoubt?: boolean;
}

/**
 * `decided` is true if a log entry produced the error, and false if a node rejected the request.
 */
export interface FailedAttempt {
  readonly error: QuorliteError;
  readonly decided: boolean;
}

export interface Verdict {
  readonly again: boolean;
  /** Prefer another node for the retry. */
  readonly avoid: boolean;
  /** The session is unknown to the cluster. */
  readonly expiredSession: boolean;
  /** The outcome if the call fails with this error. */
  readonly outcome: Outcome;
}

/** Errors after which a retry may succeed soon, possibly on another node. */
export const TRANSIENT_ERRORS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_LEADER',
  'LEADER_CHANGED',
  'NO_QUORUM',
  'NOT_READY',
  'SHUTTING_DOWN',
]);
/** The transient errors that indicate a problem of this particular node. */
const NODE_TROUBLE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_QUORUM',
  'NOT_READY',
  'SHUTTING_DOWN',
]);

/** Whether a node has refused a call because it is no longer a member. */
export function isRemoval({ message }: QuorliteError): boolean {
  return message === 'this node was removed from the cluster';
}

/** Whether a token function has failed or its token was refused. Its next token may be accepted. */
export function isTokenTrouble({ code, retryable }: QuorliteError): boolean {
  return code === 'UNAUTHENTICATED' && retryable;
}

/**
 * Decides whether to retry. A write in doubt stays in doubt until a log entry determines its result
 * (C2).
 */
export function judge(call: RetryState, { error, decided }: FailedAttempt): Verdict {
  const { code } = error;
  const passing =
    isTokenTrouble(error) ||
    (TRANSIENT_ERRORS.has(code) && !decided && (call.patient || code !== 'NOT_READY'));
  if (!call.isWrite) {
    const again = passing && call.repeatable;
    return {
      again,
      avoid: again && NODE_TROUBLE.has(code),
      expiredSession: false,
      outcome: error.outcome,
    };
  }
  if (isOutOfOrder(error)) {
    call.inDoubt ||= error.outcome === 'unknown';
    const outcome = call.inDoubt ? 'unknown' : 'not-applied';
    // An observer passes it on to the client whose session it is.
    return { again: call.keyed === true, avoid: false, expiredSession: false, outcome };
  }
  // An observer reports whether its own attempts to forward the write are in doubt.
  const wasInDoubt =
    call.inDoubt === true || (code === 'SESSION_EXPIRED' && error.outcome === 'unknown');
  if (passing && error.outcome === 'unknown') call.inDoubt = true;
  if (code === 'SESSION_EXPIRED' && call.keyed) {
    const outcome: Outcome = wasInDoubt ? 'unknown' : 'not-applied';
    return { again: !wasInDoubt, avoid: false, expiredSession: true, outcome };
  }
  const again = passing || (wasInDoubt && !decided && code === 'OVERLOADED');
  // A log entry that does not know the session says nothing about earlier attempts.
  const isKnown = decided && code !== 'SESSION_EXPIRED';
  const outcome =
    wasInDoubt && !isKnown && error.outcome === 'not-applied' ? 'unknown' : error.outcome;
  return { again, avoid: passing && NODE_TROUBLE.has(code), expiredSession: false, outcome };
}

/** An attempt with less time than the backoff before it would most likely end with an unknown outcome. */
export function hasTimeToRetry(leftMs: number, backoffMs: number): boolean {
  return 2 * backoffMs < leftMs;
}

/** The timeout to send to the node when the caller has `leftMs` left. */
export function nodeTimeoutMs(leftMs: number): number {
  return Math.max(1, Math.floor(leftMs - Math.min(MARGIN_MS, leftMs / 4)));
}

export function timedOut(outcome: Outcome, cause: unknown): QuorliteError {
  return new QuorliteError('TIMEOUT', 'timed out waiting for a response', { outcome, cause });
}

/** Adds the fields derived from SQLite's error code, which the client protocol does not carry. */
export function withSqliteDetails(error: QuorliteError): QuorliteError {
  return withParsedDetails(error, parseSqliteError);
}

export function withOutcome(error: QuorliteError, outcome: Outcome): QuorliteError {
  return error.outcome === outcome ? error : amendError(error, { outcome, cause: error });
}

export function connectionLost(cause: QuorliteError, outcome: Outcome): QuorliteError {
  if (cause.code === 'UNAUTHENTICATED' || cause instanceof LocalError)
    return withOutcome(cause, outcome);
  return new QuorliteError(
    'LEADER_CHANGED',
    'the connection was lost before the response arrived',
    {
      outcome,
      cause,
    },
  );
}

export function notServed(cause: QuorliteError | null, outcome: Outcome): QuorliteError {
  if (cause === null) {
    return new QuorliteError('NO_QUORUM', 'no node was reachable before the timeout', { outcome });
  }
  const { code, hint } = cause;
  const isSlowLink = code === 'TIMEOUT' && cause.message.includes('slow link');
  if (isTokenTrouble(cause) || isSlowLink) return withOutcome(cause, outcome);
  const keepsCode = TRANSIENT_ERRORS.has(code) || KEPT_AT_TIMEOUT.includes(code);
  // An observer passes on the timeout of its own client.
  const reason = cause.message.replace(/^timed out: /, '');
  return new QuorliteError(keepsCode ? code : 'NO_QUORUM', `timed out: ${reason}`, {
    outcome,
    hint,
    cause,
  });
}
