/** Classifies the results of workload calls, and retries calls on the healed cluster. */
import { type ErrorCode, QuorliteError } from '../../../../util/error.ts';
import { Violation, type WorkloadContext } from '../../contract.ts';

/** With more drift, the dates of the voters soon differ by seconds. */
const QUARTZ_PPM = 200;

/** The time that the healed cluster has to reach an expected state. */
const TIMEOUT_MS = 30_000;
const RETRY_MS = 100;

/** Errors that any call may get under faults. */
const FAULT_ERRORS: readonly ErrorCode[] = [
  'NO_QUORUM',
  'NOT_LEADER',
  'LEADER_CHANGED',
  'NOT_READY',
  'OVERLOADED',
  'SHUTTING_DOWN',
  'STORAGE_FAILED',
  'SNAPSHOT_TOO_OLD',
  'TIMEOUT',
];

/**
 * A finished call. An error with the outcome `applied` counts as `unknown`, because the result is
 * unknown.
 */
export type Attempt<T> =
  | { readonly ending: 'ok'; readonly value: T }
  | { readonly ending: 'fail' | 'unknown'; readonly error: QuorliteError };

/** Waits for a call. An error that neither faults nor `expected` explain is a violation. */
export async function attempt<T>(
  context: WorkloadContext,
  call: Promise<T>,
  expected: readonly ErrorCode[] = [],
): Promise<Attempt<T>> {
  try {
    return { ending: 'ok', value: await call };
  } catch (error) {
    if (!(error instanceof QuorliteError)) throw error;
    const { code, outcome, message } = error;
    if (!expected.includes(code) && !isFaultError(context, error))
      throw new Violation(`no fault explains ${code} (${outcome}): ${message}`, { cause: error });
    return { ending: outcome === 'not-applied' ? 'fail' : 'unknown', error };
  }
}

function isFaultError(context: WorkloadContext, { code, message }: QuorliteError): boolean {
  if (code === 'SESSION_EXPIRED' || /session expired while/.test(message))
    return !neverExpiresEarly(context);
  // A real process may be paused during a statement. No workload statement exceeds its step budget.
  if (code === 'SQL_TIMEOUT') return /timeoutMs of its request/.test(message);
  // The database of a retried write was deleted, with its stored results, or replaced by a new one.
  if (code === 'RESULT_NOT_KEPT') return /has been erased|went to another database/.test(message);
  // The leader's disk failed while it tried a long write.
  if (code === 'TRANSACTION_TOO_LARGE') return /this long write.* failed \(/.test(message);
  return FAULT_ERRORS.includes(code);
}

/** Retries `call` until `isFinal` accepts its result. `call` must be safe to repeat. */
export async function eventually<T>(
  context: WorkloadContext,
  what: string,
  call: () => Promise<T>,
  isFinal: (value: T) => boolean = () => true,
): Promise<T> {
  const until = context.nowMs() + TIMEOUT_MS;
  for (;;) {
    const result = await attempt(context, call());
    if (result.ending === 'ok' && isFinal(result.value)) return result.value;
    if (context.nowMs() > until) {
      const last = result.ending === 'ok' ? JSON.stringify(result.value) : result.error.message;
      throw new Violation(`the healed cluster did not reach ${what}; last result: ${last}`);
    }
    await context.sleep(RETRY_MS);
  }
}

/**
 * Whether nothing can expire early in this run. A sole voter relies on its wall clock across a
 * restart.
 */
export function neverExpiresEarly({ conditions }: WorkloadContext): boolean {
  return !(conditions.clockJumps && conditions.soleVoter);
}

/** The same for the TTLs of caches and counters, which count an outage by the dates of a majority. */
export function keepsTtls({ conditions }: WorkloadContext): boolean {
  return !conditions.clockJumps && conditions.driftPpm <= QUARTZ_PPM;
}

/** The most that two clocks may disagree about a duration of `ms`, including rounding. */
export function slackMs({ conditions }: WorkloadContext, ms: number): number {
  return 3 + (2 * ms * conditions.driftPpm) / 1_000_000;
}

/** The first column of a final linearizable read. */
export function columnOf<T = number>(context: WorkloadContext, sql: string): Promise<T[]> {
  const db = context.connect();
  return eventually(context, 'a last read', () => db.queryColumn<T>(sql));
}

/**
 * For stale reads: a node that has not applied the workload's setup lacks its tables, which counts
 * as `NOT_READY`.
 */
export function unlessTooOld<T>(read: Promise<T>): Promise<T> {
  return read.catch((error: Error) => {
    throw /no such table/.test(error.message)
      ? new QuorliteError('NOT_READY', error.message)
      : error;
  });
}
