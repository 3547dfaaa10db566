/** The limits and retry policy of calls that wait indefinitely, such as listeners. */

import { amendError, type QuorliteError } from '../../util/error.ts';
import type { Driver } from '../driver.ts';
import { LocalError } from '../local-error.ts';

/** Maximum replication lag of the serving node, which excludes partitioned nodes. */
export const LAG_MS = 5000;
/** Added to the duration of a long poll to get its timeout. */
export const POLL_MARGIN_MS = 10_000;
const RETRY_MS = 250;

/**
 * Waits before retrying a repeatable call that started at `startedAt`. Rethrows a permanent error.
 */
export async function waitToRetry(
  error: unknown,
  startedAt: number,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (error instanceof LocalError) throw error;
  const { retryable, code, outcome } = error as QuorliteError;
  // An embedded client fails immediately when its node stops, which is final. A remote client fails
  // only after trying other nodes.
  const isFinal = code === 'SHUTTING_DOWN' && clock.monotonicMs() - startedAt < RETRY_MS;
  if (isFinal || !(retryable || outcome === 'unknown' || outcome === 'applied')) throw error;
  await clock.pause(RETRY_MS, signal);
}

/** The error of a subscription that has no position yet. A retry would start it later, and skip the events in between. */
export function notStarted(error: unknown): unknown {
  if (!(error as QuorliteError).retryable) return error;
  const hint =
    'the subscription has not started: subscribe again, or pass after to wait for the cluster';
  return amendError(error as QuorliteError, { hint });
}
