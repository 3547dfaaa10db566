/** The retry policy of calls that wait indefinitely, such as listeners. */
import type { Driver } from '../client/driver.ts';
import type { QuorliteError } from '../wire/error.ts';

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
  const { retryable, code, outcome } = error as QuorliteError;
  // An embedded client fails immediately when its node stops, which is final. A remote client fails
  // only after trying other nodes.
  const isFinal = code === 'SHUTTING_DOWN' && clock.monotonicMs() - startedAt < RETRY_MS;
  if (isFinal || !(retryable || outcome === 'unknown' || outcome === 'applied')) throw error;
  await clock.pause(RETRY_MS, signal);
}
