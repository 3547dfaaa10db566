/** Which failures a client outlasts that waits for as long as it takes, as a listener does, and how soon it asks again. */
import type { Driver } from '../client/driver.ts';
import type { QuorliteError } from '../wire/error.ts';

/** Pause after a failure, milliseconds. */
const AGAIN_MS = 250;

/** Resolves when a call that was made at `askedAt`, and may be repeated, is to be made again. Throws an error that will not pass. */
export async function outlast(
  error: unknown,
  askedAt: number,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { retryable, code, outcome } = error as QuorliteError;
  // A client inside the node that stops is told at once, a remote one after it has tried the others.
  const isOver = code === 'SHUTTING_DOWN' && clock.monotonicMs() - askedAt < AGAIN_MS;
  if (isOver || !(retryable || outcome === 'unknown' || outcome === 'applied')) throw error;
  await clock.pause(AGAIN_MS, signal);
}
