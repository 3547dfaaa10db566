/** What became of a call of a workload, which errors faults may cause, and how long a healed cluster is asked again. */
import { type ErrorCode, QuorliteError } from '../../../wire/error.ts';
import { Violation, type WorkloadContext } from '../../contract.ts';

/** The healed cluster has so long to show what is expected of it, milliseconds. */
const PATIENCE_MS = 30_000;
const AGAIN_MS = 100;

/** Errors that any call may meet under faults. */
const OF_FAULTS: readonly ErrorCode[] = [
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

/** A call that has ended. One that failed with the outcome `applied` counts as `unknown`: its answer is. */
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
    if (!expected.includes(code) && !isOfFaults(context, error))
      throw new Violation(`no fault explains ${code} (${outcome}): ${message}`, { cause: error });
    return { ending: outcome === 'not-applied' ? 'fail' : 'unknown', error };
  }
}

function isOfFaults(context: WorkloadContext, { code, message }: QuorliteError): boolean {
  if (code === 'SESSION_EXPIRED') return !keepsTime(context);
  // A real process may be stopped in the middle of a statement; no statement here is beyond its budget of steps.
  if (code === 'SQL_TIMEOUT') return /timeoutMs of its request/.test(message);
  return OF_FAULTS.includes(code);
}

/** The first answer of the healed cluster that `isFinal` takes. `call` has to be harmless when it is repeated. */
export async function eventually<T>(
  context: WorkloadContext,
  what: string,
  call: () => Promise<T>,
  isFinal: (value: T) => boolean = () => true,
): Promise<T> {
  const until = context.nowMs() + PATIENCE_MS;
  for (;;) {
    const result = await attempt(context, call());
    if (result.ending === 'ok' && isFinal(result.value)) return result.value;
    if (context.nowMs() > until) {
      const last = result.ending === 'ok' ? JSON.stringify(result.value) : result.error.message;
      throw new Violation(`the healed cluster did not reach ${what}; last result: ${last}`);
    }
    await context.sleep(AGAIN_MS);
  }
}

/** Whether nothing ends early in this run. The only voter of a cluster counts its calendar across a restart. */
export function keepsTime({ conditions }: WorkloadContext): boolean {
  return !(conditions.clockJumps && conditions.soleVoter);
}

/** By how much two clocks may disagree about a span of `ms`, their rounding included. */
export function slackMs({ conditions }: WorkloadContext, ms: number): number {
  return 3 + (2 * ms * conditions.driftPpm) / 1_000_000;
}

/** The first column of a last, linearizable read. */
export function columnOf<T = number>(context: WorkloadContext, sql: string): Promise<T[]> {
  const db = context.connect();
  return eventually(context, 'a last read', () => db.queryColumn<T>(sql));
}

/** For a read that may be stale: a node that is behind the workload's setup has no tables, and counts as not ready. */
export function unlessTooOld<T>(read: Promise<T>): Promise<T> {
  return read.catch((error: Error) => {
    throw /no such table/.test(error.message)
      ? new QuorliteError('NOT_READY', error.message)
      : error;
  });
}
